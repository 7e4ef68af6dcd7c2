#!/usr/bin/env bash
# Boots three minimal Debian systems with systemd-nspawn, at the addresses 10.0.0.1 to 10.0.0.3, and
# runs the package on them. It needs root. Unlike the machines of package_test.sh, these systems go
# through their whole boot, and can reboot.
#
#   scripts/systemd_test.sh RELEASE LAST    with the packages of this checkout and of the last release

set -eu
unset CDPATH "${!TALLY_@}"
cd "$(dirname "$0")/.."
. scripts/lib/tools.sh
. scripts/lib/manual.sh
. scripts/lib/isolate.sh
. scripts/lib/steps.sh
. scripts/lib/counting.sh
. scripts/lib/machines.sh
[ -e "${2:-}/SHA256SUMS" ] || { echo "run scripts/test.sh systemd" >&2; exit 1; }
release=$1 last_release=$2

main() {
  local n
  create_network
  for n in 1 2 3; do
    prepare "$n"
    # This test sends commands to machines that are still booting, so they need a longer timeout.
    # shellcheck disable=SC2016 # for the script
    printf '%s\n' '#!/bin/sh' '[ "$1" = serve ] || set -- --timeout 2m "$@"' 'exec /usr/bin/tally "$@"' | install /dev/stdin "$work/$n/root/usr/local/bin/tally"
  done
  boot 1 2 3

  count_through_faults
  for n in 1 2 3; do shell "$n" 'apt purge tally'; done
  run_single_node
}

count_through_faults() {
  local n starts=()
  step "the last release starts a cluster"
  for n in 1 2 3; do
    copy_package "$n" "$last_release"
    documented "$n" install-the-package
    documented "$n" configure-a-node &
    starts+=($!)
  done
  for n in "${starts[@]}"; do wait "$n"; done
  start_counting "$release" 10.0.0.1:8101,10.0.0.2:8101,10.0.0.3:8101

  step "the count is exact through an upgrade"
  for n in 1 2 3; do
    counting_continues
    copy_package "$n" "$release"
    documented "$n" upgrade-a-node
    quietly curl --silent "http://10.0.0.$n:8101/"
    printed v0.9.0-test.1
  done

  step "... a killed leader, which systemd starts again"
  await "n1 leads" on 2 tally -e 10.0.0.2:8101 transfer-leader n1
  shell 1 'systemctl kill --signal KILL tally'
  counting_continues
  await "n1 runs again" on 1 sh -c 'systemctl show --property NRestarts tally | grep =1 && systemctl is-active tally'

  step "... a reboot of the leader's machine"
  await "n2 leads" on 1 tally -e 10.0.0.1:8101 transfer-leader n2
  reboot 2
  await "n2 runs again" on 2 systemctl is-active tally
  counting_continues

  step "... and a crash of all machines"
  for n in 1 2 3; do kill -KILL "$(init_of "$n")"; done
  for n in 1 2 3; do wait "${machines[$n]}" || true; done
  boot 1 2 3
  stop_counting
}

# run_single_node uses one node, because only a node without peers would bootstrap an empty cluster.
run_single_node() {
  local commands
  step "a node refuses the unit's private /var/tmp, and the journal has that as an error"
  documented 1 install-the-package
  shell 1 'sed -i "s|^data-dir:.*|data-dir: /var/tmp/tally|" /etc/tally/tally.yaml
    if systemctl start tally; then exit 1; fi
    sed -i "s|^data-dir:.*|data-dir: /var/lib/tally|" /etc/tally/tally.yaml
    systemctl enable tally
    systemctl restart tally
    tally increase room likes=500'
  await "the journal has the error" on 1 journalctl --unit tally --priority err --grep /var/tmp/tally

  step "the journal has the report of a crash as an error, but nothing of a healthy start"
  # shellcheck disable=SC2016 # for the machine
  shell 1 'journalctl --quiet --priority err _SYSTEMD_INVOCATION_ID="$(systemctl show --value --property InvocationID tally)"'
  [ ! -s "$work/out" ] || fail "a healthy start has logged errors"
  shell 1 'systemctl kill --signal ABRT tally'
  await "the journal has the report" on 1 journalctl --unit tally --priority err --grep '^goroutine '
  shell 1 'systemctl restart tally'

  step "a boot waits for a late disk"
  # The disk appears when the file /run/disk does.
  shell 1 'mkdir /disk /srv/disk
    printf "%s\n" "[Unit]" DefaultDependencies=no "[Service]" Type=oneshot RemainAfterExit=yes \
      "ExecStart=sh -c \"until test -e /run/disk; do sleep 0.1; done\"" >/etc/systemd/system/disk.service
    echo "/disk /srv/disk none bind,nofail,x-systemd.requires=disk.service 0 0" >/etc/fstab
    install -d -o tally -g tally -m 750 /srv/disk/tally # would let the node start without the disk
    touch /run/disk
    systemctl daemon-reload
    systemctl start srv-disk.mount'
  documented 1 move-the-data
  reboot 1
  shell 1 'systemctl list-jobs tally.service'
  printed 'start *waiting'
  shell 1 'touch /run/disk; tally increase room likes=7'
  printed '^507$'

  step "a node comes up when its secret arrives after the boot"
  shell 1 'printf "%s\n" "identity: jwt" "jwt-secret-file: /run/secret" >>/etc/tally/tally.yaml'
  reboot 1
  shell 1 'touch /run/disk'
  await "the node misses its secret" on 1 journalctl --boot --unit tally --priority err --grep /run/secret
  shell 1 'head -c 48 /dev/urandom | base64 | install -o tally -m 600 /dev/stdin /run/secret'
  await "the node starts" on 1 systemctl is-active tally
  # shellcheck disable=SC2016 # for the machine
  shell 1 'TALLY_TOKEN=$(tally token --secret-file /run/secret --user root --role admin) tally get room likes'
  printed '^507$'

  step "the single server's backup can be restored despite the lock of an interrupted run"
  shell 1 'cp /run/secret /etc/tally/secret; install -d -o tally /srv/backups'
  commands=$(block use-the-single-server && block production-backup)
  shell 1 "${commands/s3:s3.example.org\/my-backups\/nightly//srv/backups}"
  documented 1 save-the-settings
  leave_restic_lock 1
  shell 1 'systemctl stop tally; rm /etc/tally/backup.env'
  documented 1 restore-the-single-server

  step "after a purge, a boot starts neither the node nor its backups"
  shell 1 'cp /usr/share/tally/tally-backup.* /etc/systemd/system/
    systemctl enable --now tally-backup.timer
    apt purge tally'
  reboot 1
  shell 1 'systemctl list-units --no-legend "tally*"'
  [ ! -s "$work/out" ] || fail "units of the package have started"
}

documented() { # $1: number of the machine, $2: name of the block
  local commands
  commands=$(block "$2")
  shell "$1" "${commands/i=1/i=$1}"
}

isolate "$@"
main
