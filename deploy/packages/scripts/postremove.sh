#!/bin/sh
# Deletes the data and stops the nightly backup if the package is purged. Only dpkg can do that.
#
# Backups, archives and data on other disks stay. So does the user who owns them, because the next
# new system user would otherwise get its ID, and with it those files.
set -e
if [ "$1" = purge ]; then
  if [ -e /etc/systemd/system/tally-backup.timer ]; then
    [ ! -d /run/systemd/system ] || systemctl stop tally-backup.timer tally-backup.service || true
    systemctl --no-reload disable tally-backup.timer || true
  fi
  rm -rf /etc/tally
  rm -rf /var/lib/tally || [ -z "$(ls -A /var/lib/tally)" ] # a mount point can only be emptied
fi
[ ! -d /run/systemd/system ] || systemctl daemon-reload
