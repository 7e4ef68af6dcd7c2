# Boots minimal Debian systems with systemd-nspawn. Machine N has the address 10.0.0.N, and the test
# has 10.0.0.254. It needs tools.sh, manual.sh, isolate.sh and steps.sh.
# shellcheck shell=bash disable=SC2154

declare -A machines # the process of systemd-nspawn, for each machine

create_network() {
  ip link add machines up type bridge
  ip address add 10.0.0.254/24 dev machines
}

# prepare creates the files and the network of a machine, which outlast its reboots.
prepare() { # $1: number
  local dir=$work/$1
  mkdir -p "$dir"/{changes,scratch,root} "/sys/fs/cgroup/machine$1"
  mount -t overlay -o "lowerdir=$debian_system,upperdir=$dir/changes,workdir=$dir/scratch" overlay "$dir/root"
  echo "machine$1" >"$dir/root/etc/hostname"
  tr -d - </proc/sys/kernel/random/uuid >"$dir/root/etc/machine-id"
  : >"$dir/root/etc/apt/sources.list"
  echo 'APT::Get::Assume-Yes "true";' >"$dir/root/etc/apt/apt.conf.d/test"

  ip netns add "machine$1"
  ip link add "machine$1" up master machines type veth peer eth0 netns "machine$1"
  ip -netns "machine$1" link set eth0 address "02:00:00:00:00:0$1" # so that ARP caches find a replacement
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

# discard cuts a machine's power, and deletes its files and its network.
discard() { # $1: number
  kill -KILL "$(init_of "$1")"
  wait "${machines[$1]}" || true
  unset "machines[$1]"
  ip link delete "machine$1"
  ip netns delete "machine$1"
  umount --recursive "$work/$1/root"
  rm -r "${work:?}/$1"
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

# leave_restic_lock kills restic while it has the exclusive lock that "restic forget" also takes.
# "key passwd" takes that lock before it opens its file, so a named pipe tells when to kill it.
leave_restic_lock() { # $1: number of the machine
  # shellcheck disable=SC2016 # for the machine
  shell "$1" 'set -a; . /etc/tally/backup.env
    mkfifo /run/password
    restic key passwd --new-password-file /run/password &
    exec 3>/run/password
    kill -KILL $!
    wait
    rm /run/password
    restic list locks --no-lock'
  printed '^[0-9a-f]\{64\}$'
}

# copy_package gives a machine the package of a release, under the name that the manual uses.
copy_package() { # $1: number of the machine, $2: release
  cp "$2"/*.deb "$work/$1/root/root/tally_0.26.0_amd64.deb"
}

print_logs() {
  local n
  for n in "${!machines[@]}"; do
    tail -n 5 "$work/$n/log"
    on "$n" journalctl --no-pager --lines 15 --unit 'tally*'
  done
}
