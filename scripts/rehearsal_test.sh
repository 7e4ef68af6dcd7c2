#!/usr/bin/env bash
# Builds the cluster of docs/operating/production.md, with data disks, SSH and an S3 bucket. Then it
# rehearses the manual's procedures for a bad day on that cluster, while a client counts. It needs
# root.
#
# The commands come from the manual. As a reader would, the test changes only their placeholders and
# the addresses of replaced machines, begins each procedure in a new shell, and answers yes to the
# questions of apt and SSH. It must give the commands no other help.
#
#   scripts/rehearsal_test.sh RELEASE NODE    with the packages, and a node that obeys JEPSEN_CLOCK
#
# REHEARSE=REGEX runs only the checklist and the procedures whose functions match.

# shellcheck disable=SC2016 # many commands are for the machines
set -eu
unset CDPATH "${!TALLY_@}"
cd "$(dirname "$0")/.."
. scripts/lib/tools.sh
. scripts/lib/manual.sh
. scripts/lib/isolate.sh
. scripts/lib/steps.sh
. scripts/lib/counting.sh
. scripts/lib/machines.sh
. scripts/lib/mistakes.sh
[ -x "${2:-}" ] || { echo "run scripts/test.sh rehearsals" >&2; exit 1; }
release=$1 skewed_node=$2

bucket_url=http://10.0.0.254:8333
members=(1 2 3) # the machines that the manual calls the first, the second and the third

main() {
  create_network
  start_bucket

  rehearse "the checklist, and a continuous backup" go_to_production
  rehearse "restore last night's backup, after a second backup" restore_last_night
  rehearse "restore from the archive to a point in time" restore_point_in_time
  rehearse "skip step 1 on one machine" skip_one_set_aside
  rehearse "skip step 1 on two machines" skip_two_set_asides
  rehearse "skip step 1 on the restored machine and another" skip_first_set_aside
  rehearse "two old machines return after a recovery" old_majority_returns
  rehearse "skip step 2" skip_restore
  rehearse "run step 2 on two machines, and skip step 3" repeat_restore
  rehearse "go back to the old data after a wrong restore" go_back
  rehearse "recover after two machines are lost" recover_from_survivor
  rehearse "replace the third machine" replace_third
  rehearse "replace a corrupt node on the same machine" replace_corrupt
  rehearse "replace the first machine, with its nightly backup" replace_first
  rehearse "renew the certificates" renew_certificates
  rehearse "renew the secret" renew_secret
  rehearse "set log time back" reset_time
  rehearse "move the data to another disk" move_to_another_disk
  rehearse "restore from the archive again, on that disk" restore_point_in_time
  rehearse "start a node although NTP does not answer" boot_without_ntp
  rehearse "restore after all machines are lost" lose_everything
}

# rehearse runs a procedure. Afterwards one cluster must serve, the count must be as promised, and
# the nightly backup must work. A procedure that loses writes sets "kept" to the least and the
# greatest count that may survive it. All data that was set aside must still be there.
rehearse() { # $1: title, then a function with its arguments
  local kept="" n
  [[ $2 == go_to_production || $2 =~ ${REHEARSE:-.} ]] || return 0
  step "$1"
  open_new_shells
  "${@:2}"

  count_at "$(endpoints "${members[@]}")"
  counting_continues
  # shellcheck disable=SC2086 # two numbers or none
  check_count $kept
  become_admin
  await "tally check says OK" try "${members[0]}" 'tally check'
  printed '^TALLY OK .* 3 of 3 voters answer'
  check_nightly_backup
  for n in "${members[@]}"; do check_old_data "$n"; done
}

# --- Procedures ----------------------------------------------------------------

go_to_production() {
  local n password
  for n in 1 2 3; do new_machine "$n"; done
  allow_ssh 1 2 3
  documented 1 production-credentials
  for n in 1 2 3; do documented "$n" production-start i=1 "i=$n"; done
  become_admin

  set_up_nightly_backup
  password=$(grep ^RESTIC_PASSWORD= "$work/1/root/etc/tally/backup.env")
  set_up_nightly_backup
  quietly grep -Fx "$password" "$work/1/root/etc/tally/backup.env"
  documented 1 production-check-backup

  for n in 1 2 3; do set_up_archive "$n"; done
  documented 1 restart-all-nodes
  update_safe_copy

  connect_application
  export TALLY_CA_FILE=$work/safe/tls/ca.crt TALLY_TOKEN_FILE=$work/app.token
  start_counting "$release" "$(endpoints 1 2 3)"
}

restore_last_night() {
  local least snapshot
  become_admin
  shell 1 'tally set shop credit=777'
  least=$(last_count)
  shell 1 'systemctl start tally-backup.service'
  kept="$least $(($(last_count) + 1))"
  counting_continues
  shell 1 'tally set shop credit=0; systemctl start tally-backup.service'
  leave_restic_lock 1 # must stop neither the restore nor the next backup

  open_new_shells
  documented 1 list-backups
  snapshot=$(grep -oE '^[0-9a-f]{8} ' "$work/out" | tail -n 2 | head -n 1)
  documented 1 fetch-a-backup SNAPSHOT_ID "$snapshot"
  stops 1 fetch-a-backup # with a wrong ID, it must keep the file

  set_aside 1 2 3 1 # and once more
  replaces 1 restore-one-node
  start_others 2 3
  shell 1 'tally get shop credit'
  printed '^777$'
}

restore_point_in_time() {
  local first=${members[0]} least time series
  become_admin
  shell "$first" 'tally set shop credit=888'
  least=$(last_count)
  time=$(($(date +%s) + 2))
  await "the time has passed" has_passed "$time"
  counting_continues
  kept="$least $(last_count)"
  counting_continues
  shell "$first" 'tally delete shop --all'

  open_new_shells
  documented "$first" read-the-archive
  await "the archive has that time" archive_reaches "$time"
  series=$(tail -n 1 "$work/series" | cut -f 1)
  set_aside "${members[@]}"
  replaces "$first" restore-from-archive SERIES "$series" TIME "$(date -u -d "@$time" +%FT%TZ)"
  start_others "${members[@]:1}"
  shell "$first" 'tally get shop credit'
  printed '^888$'
}

has_passed() { [ "$(date +%s)" -gt "$1" ]; }

archive_reaches() { # $1: Unix time
  try "${members[0]}" 'tally backup --check "$ARCHIVE"' >"$work/series" &&
    [ "$(date -d "$(tail -n 1 "$work/series" | cut -f 3)" +%s)" -gt "$1" ]
}

# The survivor is the leader, which has every acknowledged write, so the count must be exact.
recover_from_survivor() {
  become_admin
  await "n1 leads" try 1 'tally transfer-leader n1'
  discard 2
  discard 3
  open_new_shells
  replaces 1 recover-a-survivor
  counting_continues
  add_machine 2 n2 "" 1
  add_machine 3 n3 "" 1 2
}

replace_third() {
  discard 3
  add_machine 5 n4 n3 1 2
  members=(1 2 5)
  update_addresses
  update_safe_copy
}

replace_corrupt() {
  shell 5 'systemctl stop tally; rm /var/lib/tally/stable.bolt; systemctl start --no-block tally'
  await "the node exits" on 5 sh -c 'journalctl -u tally | grep "data directory is corrupt"'
  set_aside 5
  add_node 5 n6 n4 1 2
  update_safe_copy
}

replace_first() {
  discard 1
  allow_ssh 2 5
  cp -a "$work/safe/tls" "$work/2/root/root/"
  cp -a "$work/safe/backup.env" "$work/2/root/etc/tally/"
  documented 2 nightly-backup
  add_machine 6 n5 n1 2 5
  members=(2 5 6)
  update_addresses

  # This backup of the lost machine must expire, because 14 days and 12 months have newer ones.
  shell 2 'set -a; . /etc/tally/backup.env; cd /var/lib/tally-backup
    old_backup() { restic backup --tag tally --host "$1" --time "$(date -d "$2" "+%F %T")" tally.backup; }
    old_backup lost "5 years ago"
    for n in {1..14}; do old_backup machine2 "$((n * 40)) days ago"; done
    systemctl start tally-backup.service
    restic snapshots --host lost --json'
  printed '^\[\]$'
}

renew_certificates() {
  local n
  become_admin
  for n in "${members[@]}"; do served_certificate "$n" >"$work/old-$n.crt"; done
  # Without its CA, "tally certs" would create a new one, which no node trusts.
  shell "${members[0]}" 'mv tls hidden'
  stops "${members[0]}" renew-certificates
  shell "${members[0]}" 'mv hidden tls; test -e tls/ca.key'
  documented "${members[0]}" renew-certificates
  for n in "${members[@]}"; do await "machine $n has a new certificate" has_new_certificate "$n"; done
}

served_certificate() { openssl s_client -connect "10.0.0.$1:8101" </dev/null 2>/dev/null | openssl x509; }

has_new_certificate() { served_certificate "$1" >"$work/new.crt" && ! cmp -s "$work/new.crt" "$work/old-$1.crt"; }

renew_secret() {
  local first=${members[0]} n
  become_admin
  stops "$first" switch-to-new-secret # too early, so it must leave the secret alone
  for _ in once twice; do
    documented "$first" create-new-secret
    for n in "${members[@]}"; do documented "$n" accept-new-secret; done
    shell "$first" 'cat /etc/tally/second-secret >>offered-secrets'
  done
  shell "$first" 'sort -u offered-secrets | wc -l'
  printed '^2$' # the secret of an abandoned rotation may have been stolen
  documented "$first" restart-all-nodes

  for _ in once twice; do documented "$first" switch-to-new-secret; done
  become_admin
  documented "$first" update-nightly-backup
  connect_application

  # If the new secret is stolen now, another rotation must not pretend to replace it.
  stops "$first" create-new-secret
  printed 'previous rotation'

  ! old_token_is_refused || fail "the check cannot tell whether the old secret still works"
  documented "$first" drop-old-secret
  await "all nodes refuse the old token" old_token_is_refused
  stops "$first" create-new-secret # the last step is still missing
  documented "$first" finish-secret-rotation
  update_safe_copy
}

old_token_is_refused() {
  [ "$(try "${members[0]}" "$(adapted try-old-secret)" 2>&1 | grep -c unauthenticated)" -eq 3 ]
}

# The client does not stop, although the page says so. It must lose only the writes after the backup.
reset_time() {
  local first=${members[0]} n least
  set_clocks $((8 * 3600 * 1000))
  await "log time is ahead" log_time_is_ahead
  set_clocks 0
  for n in "${members[@]}"; do
    shell "$n" 'rm /etc/systemd/system/tally.service.d/clock.conf; systemctl daemon-reload'
  done

  become_admin
  least=$(last_count)
  documented "$first" back-up-before-reset
  kept="$least $(($(last_count) + 1))"
  counting_continues
  set_aside "${members[@]}"
  replaces "$first" reset-time
  start_others "${members[@]:1}"
}

# set_clocks changes the time of the nodes alone, because all machines share one kernel.
set_clocks() { # $1: error in milliseconds
  local n root
  for n in "${members[@]}"; do
    root=$work/$n/root
    if [ ! -e "$root/etc/clock-error" ]; then
      echo 0 >"$root/etc/clock-error"
      cp "$skewed_node" "$root/usr/local/bin/skewed-node"
      printf '%s\n' '[Service]' Environment=JEPSEN_CLOCK=/etc/clock-error ExecStart= \
        'ExecStart=skewed-node --config /etc/tally/tally.yaml' >"$root/etc/systemd/system/tally.service.d/clock.conf"
      shell "$n" 'systemctl daemon-reload; systemctl restart tally'
    fi
  done
  counting_continues # a retry during the jump would find its idempotency key expired
  for n in "${members[@]}"; do echo "$1" >"$work/$n/root/etc/clock-error"; done
}

log_time_is_ahead() {
  local time
  "$work/tally" -e "$counted_endpoints" increase clock ticks --ttl 1s -o json | grep -oE '20[0-9-]+T[0-9:]+' >"$work/time" &&
    time=$(date -u -d "$(head -n 1 "$work/time")" +%s) && [ "$time" -gt $(($(date +%s) + 7 * 3600)) ]
}

move_to_another_disk() {
  local n
  for n in "${members[@]}"; do
    shell "$n" 'mkdir /srv/disk'
    stops "$n" move-the-data # the disk is not mounted yet
    mount_disk "$n" /srv/disk
    documented "$n" move-the-data
    stops "$n" move-the-data # a second run
    shell "$n" 'systemctl is-active tally && test -e /srv/disk/tally/node.json && test ! -e /var/lib/tally/node.json'
  done
  shell "$n" 'sed -i "\| /var/lib/tally |d" /etc/fstab'
  reboot "$n"
}

boot_without_ntp() {
  local n=${members[2]}
  shell "$n" 'mkdir /etc/systemd/system/systemd-time-wait-sync.service.d
    printf "%s\n" "[Unit]" ConditionCapability= "[Service]" ExecStart= "ExecStart=sleep infinity" \
      >/etc/systemd/system/systemd-time-wait-sync.service.d/never.conf'
  reboot "$n"
  shell "$n" 'journalctl --boot --unit tally; systemctl list-jobs'
  printed 'No entries' 'tally.service *start *waiting' 'systemd-time-wait-sync.service *start *running'
  documented "$n" stop-waiting-for-ntp
}

lose_everything() {
  local least n old
  least=$(last_count)
  shell "${members[0]}" 'systemctl start tally-backup.service'
  kept="$least $(($(last_count) + 1))"
  counting_continues
  for n in "${members[@]}"; do discard "$n"; done

  members=(1 2 3)
  for n in 1 2 3; do new_machine "$n"; done
  allow_ssh 1 2 3
  cp -a "$work/safe/tls" "$work/1/root/root/"
  documented 1 production-credentials
  for n in 1 2 3; do
    documented "$n" production-start i=1 "i=$n" 'systemctl enable --now --no-block tally' 'chown tally /var/lib/tally'
    set_up_archive "$n"
  done
  cp -a "$work/safe/backup.env" "$work/1/root/etc/tally/"

  documented 1 fetch-a-backup SNAPSHOT_ID latest
  set_aside 1 2 3
  stops 1 restore-one-node # a new disk does not show which cluster is meant
  old=$(grep -oE -- '--replace=[0-9a-f,]+' "$work/out" | head -n 1)
  documented 1 restore-one-node --replace "$old"
  start_others "${members[@]:1}"
  documented 1 nightly-backup
  documented 1 update-nightly-backup
}

# --- Steps that several procedures link to ---------------------------------------

become_admin() { documented "${members[0]}" production-check; }

connect_application() {
  documented "${members[0]}" production-connect
  cp "$work/${members[0]}/root/root/app.token" "$work/app.token"
}

set_up_nightly_backup() { documented 1 production-backup s3.example.org "$bucket_url"; }

set_up_archive() { documented "$1" set-up-archive https://s3.eu-west-1.amazonaws.com "$bucket_url"; }

update_safe_copy() {
  mkdir -p "$work/safe"
  cp -a "$work/${members[0]}/root"/{root/tls,etc/tally/backup.env} "$work/safe/"
}

# set_aside runs step 1, and notes the checksums of the old data.
set_aside() { # numbers of machines
  local n folder
  for n in "$@"; do
    documented "$n" set-data-aside
    folder=$(sed -n 's/^moved to\t//p' "$work/out")
    [ -z "$folder" ] || shell "$n" "find $folder -type f -exec cksum {} + >>old-checksums; echo $folder >last-folder"
  done
}

start_others() { # numbers of machines
  local n
  for n in "$@"; do documented "$n" start-other-nodes; done
  become_admin
}

add_machine() { # $1: its number, $2: ID of its node, $3: ID to remove or "", then the machines that remain
  new_machine "$1"
  allow_ssh "$4" "$1"
  add_node "$@"
}

add_node() { # the arguments of add_machine
  local first=$4
  documented "$first" name-the-new-node 'id=n4 address=10.0.0.5' "id=$2 address=10.0.0.$1" \
    10.0.0.1:8101,10.0.0.2:8101 "$(endpoints "${@:4}")"
  [ -z "$3" ] || documented "$first" remove-the-old-node n3 "$3"
  documented "$first" prepare-the-new-node
  set_up_archive "$1"
  documented "$1" start-the-new-node
  documented "$first" check-the-new-node
  documented "$first" update-nightly-backup
}

update_addresses() {
  local n peers
  peers=$(endpoints "${members[@]}")
  for n in "${members[@]}"; do
    documented "$n" update-addresses 10.0.0.1:9101,10.0.0.2:9101,10.0.0.5:9101 "${peers//:8101/:9101}"
  done
  documented "${members[0]}" restart-all-nodes
  shell "${members[0]}" 'tally status -o json'
  ! grep -q unknown_address "$work/out" || fail "the settings still have an outdated address"
}

# --- Checks ----------------------------------------------------------------------

last_count() { tail -n 1 "$work/responses"; }

checked=0 # the number of responses that check_count has seen

# check_count verifies that each new response is one more than the previous. If it is given a range,
# the count must instead go back exactly once, to a value in that range.
check_count() { # $1: least, $2: greatest
  local total resumed
  total=$(wc -l <"$work/responses")
  resumed=$(awk -v from="$checked" -v to="$total" 'NR > from && NR <= to && $1 != last + 1 { print $1 - 1 } { last = $1 }' "$work/responses")
  checked=$total
  if [ $# -eq 0 ]; then
    [ -z "$resumed" ] || fail "the count has jumped to $resumed"
  elif ! [[ $resumed =~ ^[0-9]+$ ]] || ((resumed < $1 || resumed > $2)); then
    fail "the count should have gone back once, to between $1 and $2, but has gone to: $resumed"
  fi
}

# check_old_data also deletes the old data, as the manual says to do after the check of the cluster.
check_old_data() { # $1: number of the machine
  shell "$1" 'touch old-checksums
    cut -d " " -f 3- old-checksums | xargs -r cksum | diff old-checksums -
    rm -rf old-checksums /var/lib/tally/old /srv/disk/tally/old'
}

check_nightly_backup() {
  local least
  least=$(last_count)
  shell "${members[0]}" 'systemctl is-enabled tally-backup.timer
    systemctl is-active tally-backup.timer
    systemctl start tally-backup.service
    set -a; . /etc/tally/backup.env
    restic dump latest tally.backup >/tmp/latest.backup
    tally export --from /tmp/latest.backup --prefix load'
  [ "$(grep ^load,writes, "$work/out" | cut -d , -f 3)" -ge "$least" ] || fail "the newest backup lacks some of $least writes"
}

# --- The operator ----------------------------------------------------------------

endpoints() { printf '10.0.0.%s:8101\n' "$@" | paste -s -d ,; }

# adapted prints a block of the manual. It replaces the given texts, or else the addresses and IDs
# of the three nodes by the present ones.
adapted() { # $1: name of the block, then pairs of a text and its replacement
  local commands i id
  commands=$(block "$1") || exit # a command substitution does not inherit set -e
  shift
  if [ $# -eq 0 ]; then
    for i in 2 1 0; do # from the last, because a machine only ever moves to an earlier place
      commands=${commands//10.0.0.$((i + 1))/10.0.0.${members[i]}}
      id=$(sed -n 's/^node-id: //p' "$work/${members[i]}/root/etc/tally/tally.yaml" 2>/dev/null) || continue
      [ -z "$id" ] || commands=$(sed -E "s/\<n$((i + 1))\>/$id/g" <<<"$commands")
    done
  fi
  while [ $# -gt 0 ]; do
    [[ $commands = *"$1"* ]] || fail "the block has no $1"
    commands=${commands//"$1"/"$2"}
    shift 2
  done
  echo "$commands"
}

# try runs commands in the operator's shell on a machine. Like a terminal, that shell goes on after a
# command fails, exports only what it is told to, and keeps its variables, options and directory.
try() { # $1: number of the machine, $2: commands
  local save='declare -p | grep -E "^declare -(x |- [a-z])"; set +o; umask -p; echo "cd $PWD"'
  on "$1" timeout 5m bash -c "source .session; trap '{ $save; } >~/.session' EXIT; $2"
}

open_new_shells() {
  local n
  for n in "${!machines[@]}"; do : >"$work/$n/root/root/.session"; done
}

# documented expects every command of a block to succeed, and not only the last.
documented() { # $1: number of the machine, then the arguments of adapted
  local commands
  commands=$(adapted "${@:2}")
  quietly try "$1" "trap FAILED=1 ERR; $commands"$'\n''exit $(($? || FAILED))'
}

# replaces runs a block that has --replace. If the command asks for IDs, it takes the first offer.
replaces() { # $1: number of the machine, then the arguments of adapted
  local commands
  commands=$(adapted "${@:2}")
  if ! try "$1" "$commands" >"$work/out" 2>&1; then
    printed 'needs IDs, because an earlier restore or recovery'
    documented "$@" --replace "$(grep -oE -- '--replace=[0-9a-f,]+' "$work/out" | head -n 1)"
  fi
}

# stops expects a block to fail.
stops() { # $1: number of the machine, then the arguments of adapted
  local commands
  commands=$(adapted "${@:2}")
  ! try "$1" "$commands" >"$work/out" 2>&1 || fail "this should have failed: $commands"
}

# shell replaces the function of machines.sh, so that the test's own commands get the operator's
# variables. They cannot change them.
shell() { quietly try "$1" "(set -e; $2)"; }

# --- The machines and the bucket -------------------------------------------------

# new_machine mounts the data disk that the checklist asks for, and follows its first step.
new_machine() { # $1: number
  prepare "$1"
  : >"$work/$1/root/root/.session"
  copy_package "$1" "$release"
  boot "$1"
  mount_disk "$1" /var/lib/tally

  # The system comes with restic only so that apt can install it without a network.
  shell "$1" 'dpkg --purge restic
    mkdir /srv/packages && cd /srv/packages && cp /var/cache/apt/archives/restic_*.deb restic.deb
    { dpkg-deb --field restic.deb; stat --printf "Filename: ./%n\nSize: %s\n" restic.deb
      echo "SHA256: $(sha256sum <restic.deb | cut -c -64)"; } >Packages
    echo "deb [trusted=yes] file:/srv/packages ./" >/etc/apt/sources.list'
  documented "$1" production-install
}

# allow_ssh gives the first machine the access that the checklist asks for. No other machine has a key.
allow_ssh() { # $1: number of the first machine, then those of the others
  local n ssh=$work/$1/root/root/.ssh
  mkdir -p "$ssh"
  [ -e "$ssh/id_ed25519" ] || ssh-keygen -q -t ed25519 -N '' -f "$ssh/id_ed25519"
  echo 'StrictHostKeyChecking accept-new' >"$ssh/config"
  for n in "$@"; do install -D -m 600 "$ssh/id_ed25519.pub" "$work/$n/root/root/.ssh/authorized_keys"; done
}

# mount_disk imitates a new ext4 volume, which belongs to root.
mount_disk() { # $1: number of the machine, $2: mount point
  shell "$1" "mkdir -p /disks$2/lost+found $2
    chmod 700 /disks$2/lost+found
    echo '/disks$2 $2 none bind 0 0' >>/etc/fstab
    systemctl daemon-reload
    mount $2"
}

start_bucket() {
  local s3=(curl --silent --show-error --fail --aws-sigv4 aws:amz:us-east-1:s3 --user YOUR_KEY_ID:YOUR_SECRET_KEY
    --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' --request PUT)
  mkdir /run/bucket
  echo '{"identities": [{"name": "tally", "actions": ["Admin", "Read", "Write", "List"],
    "credentials": [{"accessKey": "YOUR_KEY_ID", "secretKey": "YOUR_SECRET_KEY"}]}]}' >/run/s3.json
  # SeaweedFS would leave its sockets in this machine's /tmp.
  unshare --mount sh -ec 'mount -t tmpfs tmpfs /tmp; exec "$@"' sh \
    weed server -ip 10.0.0.254 -master.telemetry=false -dir /run/bucket -master.volumeSizeLimitMB 64 -volume.max 20 \
    -s3 -s3.config /run/s3.json >/dev/null 2>&1 &
  await "the bucket exists" "${s3[@]}" "$bucket_url/my-backups"
  await "the bucket accepts uploads" "${s3[@]}" --data-binary yes "$bucket_url/my-backups/ready"
}

isolate "$@"
main
