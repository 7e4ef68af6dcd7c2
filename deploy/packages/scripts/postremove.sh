#!/bin/sh
# Deletes the data and the user if the package is purged. Only dpkg can do that.
set -e
if [ "$1" = purge ]; then
  rm -rf /etc/tally
  rm -rf /var/lib/tally || [ -z "$(ls -A /var/lib/tally)" ] # a mount point can only be emptied
  ! getent passwd tally >/dev/null || userdel tally
fi
[ ! -d /run/systemd/system ] || systemctl daemon-reload
