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
[ -e "${2:-}/SHA256SUMS" ] || { echo "run scripts/test.sh systemd" >&2; exit 1; }
release=$1 last_release=$2

main() {
  local n
  ip link add machines up type bridge
  ip address add 10.0.0.254/24 dev machines
  for n in 1 2 3; do prepare "$n"; done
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
    documented "$n" install.md Install 1
    documented "$n" install.md Install 2 &
    starts+=($!)
  done
  for n in "${starts[@]}"; do wait "$n"; done
  start_counting "$release" 10.0.0.1:8101,10.0.0.2:8101,10.0.0.3:8101

  step "the count is exact through an upgrade"
  for n in 1 2 3; do
    counting_continues
    copy_package "$n" "$release"
    documented "$n" upgrading.md "Upgrades and restarts" 1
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
  step "a node refuses the unit's private /var/tmp, and the journal has that as an error"
  documented 1 install.md Install 1
  shell 1 'sed -i "s|^data-dir:.*|data-dir: /var/tmp/tally|" /etc/tally/tally.yaml
    if systemctl start tally; then exit 1; fi
    sed -i "s|^data-dir:.*|data-dir: /var/lib/tally|" /etc/tally/tally.yaml
    systemctl enable tally
    systemctl restart tally
    tally increase room likes=500'
  await "the journal has the error" on 1 journalctl --unit tally --priority err --grep /var/tmp/tally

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
  documented 1 install.md "Put the data on another disk" 1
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

  step "after a purge, a boot starts neither the node nor its backups"
  shell 1 'cp /usr/share/tally/tally-backup.* /etc/systemd/system/
    systemctl enable --now tally-backup.timer
    apt purge tally'
  reboot 1
  shell 1 'systemctl list-units --no-legend "tally*"'
  [ ! -s "$work/out" ] || fail "units of the package have started"
}

# --- Machines ----------------------------------------------------------------

declare -A machines # the process of systemd-nspawn, for each machine

# prepare creates the files and the network of a machine, which outlast its reboots.
prepare() { # $1: number
  local dir=$work/$1
  mkdir -p "$dir"/{changes,scratch,root} "/sys/fs/cgroup/machine$1"
  mount -t overlay -o "lowerdir=$debian_system,upperdir=$dir/changes,workdir=$dir/scratch" overlay "$dir/root"
  echo "machine$1" >"$dir/root/etc/hostname"
  tr -d - </proc/sys/kernel/random/uuid >"$dir/root/etc/machine-id"
  : >"$dir/root/etc/apt/sources.list"
  echo 'APT::Get::Assume-Yes "true";' >"$dir/root/etc/apt/apt.conf.d/test"
  # Longer timeouts for commands, because a busy host stalls them.
  printf '%s\n' '#!/bin/sh' 'exec /usr/bin/tally --timeout 2m "$@"' >"$dir/root/usr/local/bin/tally"
  chmod +x "$dir/root/usr/local/bin/tally"

  ip netns add "machine$1"
  ip link add "machine$1" up master machines type veth peer eth0 netns "machine$1"
  ip -netns "machine$1" address add "10.0.0.$1/24" dev eth0
  ip -netns "machine$1" link set eth0 up
  ip -netns "machine$1" link set lo up
}

boot() { # numbers of machines
  local n
  for n in "$@"; do
    (
      # The previous boot has left control groups below this one.
      await "machine $n has stopped" find "/sys/fs/cgroup/machine$n" -mindepth 1 -depth -type d -delete
      echo "$BASHPID" >"/sys/fs/cgroup/machine$n/cgroup.procs"
      exec systemd-nspawn --boot --directory "$work/$n/root" --machine "machine$n" --network-namespace-path "/run/netns/machine$n" \
        --keep-unit --register no --console passive --link-journal no --resolv-conf off --timezone off >>"$work/$n/log" 2>&1
    ) &
    machines[$n]=$!
  done
  for n in "$@"; do await "machine $n has booted" on "$n" systemctl is-active multi-user.target; done
}

reboot() { # $1: number
  on "$1" systemctl reboot || true # the shutdown can end the command
  wait "${machines[$1]}" || [ $? -eq 133 ] || fail "machine $1 did not ask for a reboot"
  boot "$1"
}

init_of() { pgrep --exact --parent "${machines[$1]}" systemd; }

on() { # $1: number of the machine, then a command
  local init
  init=$(init_of "$1") || return
  nsenter --target "$init" --all --root env -i --chdir=/root HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin \
    DEBIAN_FRONTEND=noninteractive "${@:2}" </dev/null
}

# shell limits the time, because systemctl waits forever for a node that does not become ready.
shell() { # $1: number of the machine, $2: commands
  quietly on "$1" timeout 10m bash -euc "$2"
}

documented() { # $1: number of the machine, $2: page, $3: heading, $4: number of the block
  local commands
  commands=$(code_in "docs/operating/$2" "$3" any "$4") || fail "$2 has no block $4 below $3"
  shell "$1" "${commands/i=1/i=$1}"
}

# copy_package gives a machine the package of a release, under the name that the manual uses.
copy_package() { # $1: number of the machine, $2: release
  cp "$2"/*.deb "$work/$1/root/root/tally_0.21.0_amd64.deb"
}

print_logs() {
  local n
  for n in "${!machines[@]}"; do
    tail -n 5 "$work/$n/log"
    on "$n" journalctl --no-pager --lines 15 --unit 'tally*'
  done
}

isolate "$@"
main
