#!/usr/bin/env bash
# Makes packages, and installs, runs, upgrades and removes them with the commands in
# docs/operating. It needs root on Debian, Python, restic, Prometheus and Alertmanager.
#
# It starts four machines with the addresses 10.0.0.1 to 10.0.0.4. Each is a container with the
# files of this machine, and with its own processes and systemd. What is written there stays in
# memory, so nothing is installed on this machine. There is no network, so the packages are made
# offline.
#
#   scripts/package_test.sh DIRECTORY    with the release 0.9.0-test.1 of this checkout

set -eu
unset CDPATH "${!TALLY_@}"
cd "$(dirname "$0")/.."
. scripts/lib/manual.sh
. scripts/lib/steps.sh

main() {
  local processor container commands n
  processor=$(go env GOHOSTARCH)
  mkdir "$work/copy"
  git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C "$work/copy"
  SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
  export SOURCE_DATE_EPOCH

  step "copies of the checkout make the same packages"
  cp -R "$release" "$work/old"
  quietly "$work/copy/scripts/release.sh" 0.9.0-test.1 "$work/same" "linux-$processor"
  diff "$work/old/SHA256SUMS" "$work/same/SHA256SUMS" || fail "the packages differ"
  quietly scripts/release.sh 0.9.0-test.2 "$work/new" "linux-$processor"

  step "the commands for an installation start a cluster"
  for n in 1 2 3 4; do prepare "$n"; done
  for n in 1 2 3 4; do boot "$n"; done
  for n in 1 2 3 4; do
    await "machine $n runs" on "$n" systemctl --quiet is-active multi-user.target
    cp "$work"/old/*.deb "$work/$n/root/root/tally_0.26.0_amd64.deb"
  done
  together install-the-package
  together configure-a-node
  documented 1 try-the-cluster
  printed "^likes.1$" "^n3.follower\|^n3.leader"

  step "a single node refuses a private directory, and waits for its disk"
  documented 4 production-install
  boot_hazards 4

  step "the package is complete"
  quietly on 1 systemd-analyze --man=no verify tally.service
  [ ! -s "$work/out" ] || fail "systemd-analyze has found something"
  quietly on 1 ps -o user= -C tally
  printed '^tally$'
  quietly on 1 tally version
  printed '^tally v0.9.0-test.1$'
  on 1 test -s /usr/share/man/man1/tally-serve.1.gz || fail "there are no man pages"
  quietly on 1 bash -c 'source /usr/share/bash-completion/completions/tally && complete -p tally'

  quietly on 1 systemctl show --property After tally
  printed time-sync.target

  quietly on 1 systemctl reload tally
  await "the node reloads on request" has_reloaded 1 1

  step "nodes are upgraded one after the other"
  for n in 1 2 3; do
    cp "$work"/new/*.deb "$work/$n/root/root/tally_0.26.0_amd64.deb" # both pages use this name
    documented "$n" upgrade-a-node
    quietly on "$n" tally -e "10.0.0.$n:8101" increase room likes
    printed "^$((n + 1))$"
    quietly on "$n" curl --silent "http://10.0.0.$n:8101/"
    printed "v0.9.0-test.2"
  done

  step "the single node has come up by itself, with its data"
  await "the node starts with the late secret" on 4 systemctl --quiet is-active tally
  # shellcheck disable=SC2016 # for the machine
  shell 4 'TALLY_TOKEN=$(tally token --secret-file /etc/tally/secret --user root --role admin) \
    tally -e 127.0.0.1:8101 get room likes'
  printed '^500$'

  step "a node that waits for its peers does not hold up the boot"
  # shellcheck disable=SC2016 # for the machine
  shell 4 'systemctl stop tally && rm -r /srv/disk/tally/*
    sed -i "s/^initial-cluster:.*/initial-cluster: [n1=127.0.0.1:9101, n2=127.0.0.1:9102]/" /etc/tally/tally.yaml
    systemctl enable tally
    systemctl stop multi-user.target
    timeout 2m systemctl start multi-user.target
    until [ "$(systemctl is-active tally)" = activating ]; do sleep 0.1; done
    apt purge tally
    rm /etc/systemd/system/tally.service.d/disk.conf'

  step "a secured cluster needs TLS and tokens"
  documented 1 production-credentials
  together configure-tls
  together start-with-tls
  documented 1 production-check
  healthy 4 1 2 3
  quietly on 1 curl --silent --cacert tls/ca.crt https://10.0.0.2:8101/v1/cluster
  printed '"status":401'

  step "the checklist leads from empty machines to production"
  go_to_production

  step "the alerts of the checklist are in place"
  await "Prometheus scrapes three nodes" prometheus_says 'query?query=sum(up)' ',"3"]'
  await "Prometheus has the rules" prometheus_says rules TallyNodeDown
  await "Prometheus knows Alertmanager" prometheus_says alertmanagers '"activeAlertmanagers":[{'
  await "Alertmanager runs" on 4 curl --silent --fail 127.0.0.1:9093/-/ready
  quietly on 4 systemctl stop prometheus prometheus-alertmanager

  step "backups are made by hand and by a service"
  documented 1 take-a-backup
  documented 1 update-nightly-backup

  step "a backup is restored"
  shell 1 'tally increase room likes'
  for n in 1 2 3; do documented "$n" set-data-aside; done
  documented 1 restore-one-node
  for n in 2 3; do documented "$n" start-other-nodes; done
  healthy 4 1 2 3

  step "the last node is recovered"
  shell 1 'tally increase room likes'
  healthy 5 1
  for n in 2 3; do documented "$n" set-data-aside; done
  documented 1 recover-a-survivor
  for n in 2 3; do documented "$n" start-other-nodes; done
  healthy 5 1 2 3

  step "a removed package leaves the data"
  quietly on 3 apt remove tally
  ! on 3 pgrep tally || fail "the node still runs"
  quietly on 3 apt install ./tally_0.26.0_amd64.deb
  quietly on 3 systemctl start tally
  healthy 5 3

  step "a node is replaced"
  quietly on 3 systemctl disable --now tally
  documented 4 install-the-package
  # The manual's new machine is 10.0.0.5. Here, machine 4 takes its place.
  commands=$(block name-the-new-node)
  shell 1 "${commands//10.0.0.5/10.0.0.4}"
  documented 1 remove-the-old-node
  documented 1 prepare-the-new-node
  documented 4 start-the-new-node
  healthy 5 1 2 4

  step "a purged package leaves only backups, and the user who owns them"
  shell 3 'cp /usr/share/tally/tally-backup.* /etc/systemd/system/
    systemctl enable --now tally-backup.timer
    install -d -o tally /var/lib/tally-backup
    apt purge tally'
  ! on 3 ls -d /var/lib/tally /etc/tally /usr/bin/tally 2>/dev/null || fail "files are left"
  ! on 3 systemctl --quiet is-enabled tally-backup.timer || fail "the timer is still enabled"
  ! on 3 systemctl --quiet is-active tally-backup.timer || fail "the timer still runs"
  quietly on 3 stat -c %U /var/lib/tally-backup
  printed '^tally$'

  step "the .rpm can be installed, upgraded and removed"
  cp "$work"/old/*.rpm "$work/3/root/root/old.rpm"
  cp "$work"/new/*.rpm "$work/3/root/root/new.rpm"
  quietly on 3 rpm --force-debian --nodeps --install old.rpm # the database of rpm is empty here
  quietly on 3 systemctl start tally
  quietly on 3 tally increase room likes
  quietly on 3 rpm --force-debian --nodeps --upgrade new.rpm
  quietly on 3 systemctl restart tally
  quietly on 3 tally increase room likes
  printed '^2$'
  share_archive 3
  quietly on 3 rpm --force-debian --erase tally
  ! on 3 pgrep tally || fail "the node still runs"
  on 3 test -e /var/lib/tally/stable.bolt || fail "the data is lost"

  step "the image runs with its own files and user"
  mkdir "$work/image"
  container=$(unpack "$work"/old/*_image.tar "$work/image")
  # shellcheck disable=SC2086 # words
  env -i $container >"$work/log" 2>&1 &
  on 1 tally -e 127.0.0.1:8101 wait --ready || fail "it is not ready"
  quietly on 1 tally -e 127.0.0.1:8101 increase room likes
  printed '^1$'
  [ "$(stat -c %u "$work/image/var/lib/tally/stable.bolt")" = 65532 ] || fail "the data belongs to another user"
}

# boot_hazards gives a single node a private directory, a disk that is not mounted, and a late secret.
# Other steps run while systemd waits to restart the node.
# shellcheck disable=SC2016 # for the machine
boot_hazards() { # $1: number of the machine
  shell "$1" 'sed -i "s|^data-dir:.*|data-dir: /var/tmp/tally|" /etc/tally/tally.yaml
    if systemctl start tally; then exit 1; fi
    sed -i "s|^data-dir:.*|data-dir: /var/lib/tally|" /etc/tally/tally.yaml
    systemctl restart tally
    tally -e 127.0.0.1:8101 increase room likes=500'
  await "the journal has the refusal as an error" logged "$1" err '^tally: data-dir /var/tmp/tally is in a private'
  await "the journal has a warning in JSON" logged "$1" warning '^{"@level":"warn","@message":"bootstrapped a new, empty'
  ! logged "$1" warning '"@level":"info"' || fail "other lines count as warnings"

  shell "$1" 'mkdir /disk
    printf "%s\n" "[Mount]" What=/disk Where=/srv/disk Options=bind >/etc/systemd/system/srv-disk.mount
    systemctl start srv-disk.mount'
  documented "$1" move-the-data
  shell "$1" 'systemctl stop tally srv-disk.mount
    printf "%s\n" "identity: jwt" "jwt-secret-file: /etc/tally/secret" >>/etc/tally/tally.yaml
    if systemctl start tally; then exit 1; fi
    openssl rand -base64 48 | install -o tally -m 600 /dev/stdin /etc/tally/secret'
}

logged() { # $1: number of the machine, $2: lowest priority, $3: pattern
  on "$1" journalctl --unit tally --priority "$2" --output cat | grep -q -- "$3"
}

has_reloaded() { # $1: number of the machine, $2: how often
  [ "$(on "$1" journalctl --unit tally | grep -c 'were reloaded')" -eq "$2" ]
}

# go_to_production replaces the cluster with that of the checklist, which the later steps then use.
# Step 1 has already run on machine 4. A directory replaces the bucket, and no mail is sent.
go_to_production() {
  local n commands
  for n in 1 2 3; do
    shell "$n" 'systemctl disable --now tally && rm -rf /var/lib/tally/* /etc/tally/* tls'
  done
  documented 1 production-credentials
  for n in 1 2 3; do documented "$n" production-start; done
  documented 1 production-check
  printed leader follower

  documented 1 production-copy-alerts # early, because Prometheus needs time to scrape
  documented 4 production-prometheus

  commands=$(block production-backup)
  shell 1 "install -d -o tally /srv/backups; ${commands/s3:s3.example.org\/my-backups\/nightly//srv/backups}"
  documented 1 production-check-backup

  documented 1 production-connect
  printed '^1$'
  shell 1 'tally increase room likes=3' # the value that the earlier cluster had
}

prometheus_says() { # $1: path in its API, $2: text
  on 4 curl --silent "127.0.0.1:9090/api/v1/$1" | grep -qF -- "$2"
}

# share_archive lets a single node write to a setgid directory, under the unit's system call filter.
share_archive() { # $1: number of the machine
  shell "$1" 'install -d -m 2770 -g tally /srv/archive
    printf "%s\n" "[Service]" ReadWritePaths=/srv/archive Environment=TALLY_BACKUP_TO=/srv/archive \
      >/etc/systemd/system/tally.service.d/archive.conf
    systemctl daemon-reload
    systemctl restart tally'
  await "the group can read a base backup" on "$1" sh -c 'find /srv/archive -name "base-*.zst" -perm -040 | grep .'
}

# healthy waits for three voters, and checks the counter on some machines.
healthy() { # $1: value, then numbers of machines
  local n
  await "three voters answer" on 1 bash -c 'source variables && tally status -o table | grep "3 of 3 voters answer"'
  for n in "${@:2}"; do
    shell 1 "tally -e 10.0.0.$n:8101 get room likes"
    printed "^$1$"
  done
}

# --- Machines ----------------------------------------------------------------

declare -A processes # of systemd, for each machine

# prepare creates the files of a machine.
prepare() { # $1: number
  local dir=$work/$1 unit
  mkdir -p "$dir/changes" "$dir/scratch" "$dir/root" "$work/cgroups/$group-$1"
  mount -t overlay -o "lowerdir=/,upperdir=$dir/changes,workdir=$dir/scratch" overlay "$dir/root"
  # Of this machine's services, start only the journal.
  rm -rf "$dir/root"/{etc,usr/lib}/systemd/system/*.wants "$dir/root"/{etc,usr/lib}/systemd/system-generators
  mkdir "$dir/root/usr/lib/systemd/system/sysinit.target.wants"
  ln -s ../systemd-journald.service "$dir/root/usr/lib/systemd/system/sysinit.target.wants"
  rm -f "$dir/root"/etc/dpkg/dpkg.cfg.d/* # in containers, they leave out man pages
  # Otherwise each installation would first index the host's man pages and lists of packages.
  rm -f "$dir/root"/var/lib/{man-db/auto-update,apt/lists/*_Packages*}
  echo 'APT::Get::Assume-Yes "true";' >"$dir/root/etc/apt/apt.conf.d/test"
  # This scp copies files directly, because there is no SSH server.
  mkdir "$dir/root/machines"
  # shellcheck disable=SC2016 # for the script
  printf '%s\n' '#!/bin/bash' 'to=${!#} && host=${to%%:*} && cp "${@:1:$#-1}" "/machines/${host##*.}/root${to#*:}"' >"$dir/root/usr/local/bin/scp"
  # Longer timeouts for commands and nodes, because a busy host stalls them.
  # shellcheck disable=SC2016 # for the script
  printf '%s\n' '#!/bin/sh' '[ "$1" = serve ] || set -- --timeout 2m "$@"' 'exec /usr/bin/tally "$@"' >"$dir/root/usr/local/bin/tally"
  mkdir "$dir/root/etc/systemd/system/tally.service.d"
  printf '%s\n' '[Service]' Environment=TALLY_{{HEARTBEAT,ELECTION}_TIMEOUT=2s,LEADER_LEASE_TIMEOUT=1900ms,{STORAGE,REQUEST}_TIMEOUT=30s} \
    >"$dir/root/etc/systemd/system/tally.service.d/test.conf"
  # A process below a chroot cannot create a user namespace.
  for unit in prometheus prometheus-alertmanager; do
    mkdir "$dir/root/etc/systemd/system/$unit.service.d"
    printf '%s\n' '[Service]' PrivateUsers=no >"$dir/root/etc/systemd/system/$unit.service.d/test.conf"
  done
  rm -f "$dir/root"/etc/apt/sources.list "$dir/root"/etc/apt/sources.list.d/* # there is no network for apt update
  chmod +x "$dir"/root/usr/local/bin/{scp,tally}
  touch "$dir/root/root/variables" # for shell
}

# boot starts a machine.
boot() { # $1: number
  mount --rbind "$work" "$work/$1/root/machines" # for scp
  ip address add "10.0.0.$1/32" dev lo
  (
    echo "$BASHPID" >"$work/cgroups/$group-$1/cgroup.procs"
    # shellcheck disable=SC2016 # for the inner shell
    exec unshare --mount --pid --fork --uts --ipc --cgroup bash -euc '
      cd "$0"
      mount -t proc proc proc && mount --bind proc/sys proc/sys && mount -o remount,bind,ro proc/sys
      mount -t sysfs -o ro sysfs sys && mount -t cgroup2 cgroup2 sys/fs/cgroup
      mount -t tmpfs tmpfs run && mount -t tmpfs tmpfs dev
      for device in null zero full random urandom; do touch dev/$device; mount --bind /dev/$device dev/$device; done
      mkdir dev/shm dev/pts && mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts && ln -s pts/ptmx dev/ptmx
      exec chroot . env -i container=test PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd' "$work/$1/root"
  ) &
  await "machine $1 starts" pgrep -P $!
  processes[$1]=$(pgrep -P $!)
}

# on runs a command on a machine, in /root.
on() { # $1: number, then the command
  nsenter --target "${processes[$1]}" --mount --pid --uts --ipc --cgroup --root \
    env -i --chdir=/root HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive "${@:2}" </dev/null
}

# shell runs commands on a machine, and keeps their variables for the next call. It limits the
# time, because systemctl waits forever for a node that does not become ready.
shell() { # $1: number of the machine, $2: commands
  quietly on "$1" timeout 10m bash -euc "source variables; set -a; trap 'export -p >~/variables' EXIT; $2"
}

# documented runs a block of commands from a document on a machine.
documented() { # $1: number of the machine, $2: name of the block
  local commands
  commands=$(block "$2")
  shell "$1" "${commands/i=1/i=$1}"
}

# together runs a block of commands on all machines at the same time.
together() { # $1: name of the block
  local second third
  documented 2 "$@" &
  second=$!
  documented 3 "$@" &
  third=$!
  documented 1 "$@"
  wait $second
  wait $third
}

# unpack unpacks the files of an image, and prints the environment and the command to run it.
unpack() { # $1: OCI archive, $2: directory
  python3 - "$@" <<'END'
import io, json, sys, tarfile
archive = tarfile.open(sys.argv[1])
blob = lambda about: archive.extractfile("./blobs/" + about["digest"].replace(":", "/")).read()
index = json.loads(blob(json.load(archive.extractfile("./index.json"))["manifests"][0]))
manifest = json.loads(blob(index["manifests"][0]))
for layer in manifest["layers"]:
    tarfile.open(fileobj=io.BytesIO(blob(layer))).extractall(sys.argv[2], numeric_owner=True)
config = json.loads(blob(manifest["config"]))["config"]
user, group = config["User"].split(":")
print(*config["Env"], "/usr/bin/unshare", "--root", sys.argv[2], "--setuid", user, "--setgid", group,
      *config["Entrypoint"], *config["Cmd"])
END
}

# --- Helpers -----------------------------------------------------------------

print_logs() {
  local n
  for n in "${!processes[@]}"; do on "$n" journalctl --no-pager --lines 15 --unit 'tally*'; done
}

# --- Namespaces --------------------------------------------------------------

# clean ends all processes of the namespaces. The kernel then removes their mounts and addresses,
# but not their control groups.
clean() {
  kill -KILL $! 2>/dev/null || true
  wait
  # Control groups are busy until their last process has ended.
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount sh -c 'mount -t cgroup2 cgroup2 "$0" && cd "$0" &&
    while find "${0##*/}"* -depth -type d -exec rmdir {} ";"; do sleep 0.2; done' "$work" 2>/dev/null || true
  rmdir "$work"
}

if [ "${1:-}" != inside ]; then
  [ -e "${1:-}/SHA256SUMS" ] || { echo "run scripts/test.sh packages" >&2; exit 1; }
  work=$(mktemp -d "${TMPDIR:-/tmp}/tally-package-test.XXXXXX")
  unshare --mount --net --pid --fork --kill-child --mount-proc "$0" inside "$work" "$1" &
  trap clean EXIT
  trap 'exit 1' INT TERM HUP
  wait $!
  exit
fi
work=$2 group=${2##*/} release=$3
mount -t tmpfs tmpfs "$work"
mkdir "$work/cgroups"
mount -t cgroup2 cgroup2 "$work/cgroups"
ip link set lo up
main
