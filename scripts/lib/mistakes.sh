# The procedures of scripts/rehearsal_test.sh in which the operator makes a mistake during a restore.
# The next command or the node's status must say so. The client knows all three machines, so its count
# would jump more than once if two clusters acknowledged writes.
# shellcheck shell=bash disable=SC2016,SC2034,SC2154

# The forgotten node keeps running, but has no quorum.
skip_one_set_aside() {
  take_backup
  set_aside 1 2
  await "the forgotten node has no leader" has_no_leader 3
  replaces 1 restore-one-node
  await "the old node says what to do" log_says 3 'has replaced its cluster.*tally set-aside'
  refuses_writes 3 'has replaced its cluster'
  stops 3 start-other-nodes
  printed 'holds the data of n3'
  set_aside 3
  start_others 2 3
}

has_no_leader() { ! try 1 "tally -e 10.0.0.$1:8101 wait --writable --timeout 0"; }

# The forgotten nodes keep running, and are still a quorum.
skip_two_set_asides() {
  local n restore old
  take_backup
  set_aside 1
  counting_continues
  paste_and_leave 1 restore-one-node --replace "$(replace_last_folder 1)"
  restore=$!
  await "the restored node names an old one" status_says 1 'will not serve, because n[23] at'
  for n in 2 3; do
    stops "$n" start-other-nodes
    printed "holds the data of n$n"
  done
  refuses_writes 1 'tally check.* say how to continue'
  shell 1 '! tally check'
  printed '^TALLY CRITICAL - n1 was restored .*next: .*stop the old nodes'
  old=$(grep -oE -- '--replace=[0-9a-f,]+' "$work/out" | head -n 1)
  counting_continues

  set_aside 2 3
  documented 1 recover-a-survivor --replace "$old"
  wait "$restore" || true # the start of step 2 was interrupted
  start_others 2 3
}

# The forgotten nodes are down, so the restored node cannot see them.
skip_first_set_aside() {
  take_backup
  set_aside 2
  stops 1 restore-one-node
  printed 'in use by the process'
  shell 1 'systemctl stop tally'
  shell 3 'systemctl stop tally'
  stops 1 restore-one-node
  printed 'on every machine, here with "tally set-aside --data-dir /'

  set_aside 1
  replaces 1 restore-one-node
  stops 3 start-other-nodes
  printed 'holds the data of n3'
  shell 3 'systemctl start --no-block tally' # as after a reboot
  await "the old node says what to do" status_says 3 'has replaced its cluster.*tally set-aside'
  counting_continues
  set_aside 3
  start_others 2 3
}

# Two machines lose power, and start by themselves after the third was recovered.
old_majority_returns() {
  local n
  become_admin
  await "n1 leads" try 1 'tally transfer-leader n1'
  for n in 2 3; do shell "$n" 'systemctl stop tally'; done
  replaces 1 recover-a-survivor
  counting_continues
  for n in 2 3; do shell "$n" 'systemctl start --no-block tally'; done
  for n in 2 3; do
    await "n$n says that it was replaced" status_says "$n" 'has replaced its cluster'
    refuses_writes "$n" 'has replaced its cluster'
  done
  shell 1 '! tally check'
  printed '^TALLY CRITICAL - .*has replaced its cluster.*next: to keep the new cluster'
  counting_continues
  set_aside 2 3
  start_others 2 3
}

# The operator runs step 3 on one machine, on two, and finally on all.
skip_restore() {
  local n starts=()
  take_backup
  set_aside 1 2 3
  for n in 3 2 1; do
    paste_and_leave "$n" start-other-nodes
    starts+=($!)
    await "n$n says to restore" status_says "$n" 'was set aside.*tally restore'
  done
  await "all nodes have found each other" status_says 1 'no node in the settings has data'
  refuses_writes 1 'was set aside'

  stops 1 restore-one-node
  printed 'stop it first'
  shell 1 'systemctl stop tally'
  replaces 1 restore-one-node
  for n in 0 1; do wait "${starts[n]}" || fail "step 3 did not succeed after the restore"; done
}

repeat_restore() {
  take_backup
  set_aside 1 2 3
  replaces 1 restore-one-node
  counting_continues
  stops 1 restore-one-node
  cp "$work/1/root/root/tally.backup" "$work/2/root/root/"
  paste_and_leave 2 restore-one-node --replace "$(replace_last_folder 2)"
  await "the second restored node names the first" status_says 2 'will not serve, because n1 at 10.0.0.1:9101'
  refuses_writes 2 'n1 at'
  set_aside 2

  # Without its timeout, the check of the cluster prints the same after two minutes.
  shell 1 '! tally wait --writable --timeout 0'
  printed 10.0.0.2:8101
  documented 2 start-other-nodes
  shell 1 '! tally wait --writable --timeout 0'
  printed 10.0.0.3:8101
  start_others 3
}

# The client is kept away from the wrong cluster, so it must lose no write.
go_back() {
  local n revision best
  become_admin
  documented 1 take-a-backup
  shell 1 'tally set shop credit=999'
  counting_continues
  count_at 10.0.0.254:1
  await "the client has left" grep 10.0.0.254:1 "$work/refusal"
  set_aside 1 2 3
  for n in 1 2 3; do shell "$n" 'mv last-folder right-folder; rm old-checksums'; done
  replaces 1 restore-one-node
  start_others 2 3
  revision=$(revision_of_shop)

  set_aside 1 2 3
  : >"$work/last-entries"
  for n in 1 2 3; do
    documented "$n" go-back-to-old-data FOLDER "$(basename "$(<"$work/$n/root/root/right-folder")")"
    replaces "$n" recover-another-survivor
    sed -n -E "s/^last entry\tterm ([0-9]+), index ([0-9]+)$/\1 \2 $n/p" "$work/out" >>"$work/last-entries"
  done
  best=$(sort -n -k 1,1 -k 2,2 "$work/last-entries" | tail -n 1 | cut -d ' ' -f 3)
  for n in 1 2 3; do [ "$n" = "$best" ] || set_aside "$n"; done
  shell "$best" 'systemctl enable --now tally'
  for n in 1 2 3; do [ "$n" = "$best" ] || documented "$n" start-other-nodes; done
  shell 1 'tally get shop credit'
  printed '^999$'
  [ "$(revision_of_shop)" -gt "$revision" ] || fail "the revisions have gone back"
}

revision_of_shop() { try 1 'tally get shop -o json' | grep -oE '"revision": ?[0-9]+' | grep -oE '[0-9]+' | head -n 1; }

# take_backup saves tally.backup on the first machine, and lets the count move on, so that it must go back.
take_backup() {
  local least
  become_admin
  least=$(last_count)
  documented 1 take-a-backup
  kept="$least $(($(last_count) + 1))"
  counting_continues
}

# replace_last_folder prints the flag that names the cluster which was last set aside on a machine.
replace_last_folder() { sed -E 's/.*-cluster-([0-9a-f]{8}).*/--replace=\1/' "$work/$1/root/root/last-folder"; }

# paste_and_leave runs a block that does not return yet, in a terminal of its own.
paste_and_leave() { # $1: number of the machine, then the arguments of adapted
  local commands
  commands=$(adapted "${@:2}")
  on "$1" timeout 5m bash -c "$commands" >/dev/null 2>&1 &
}

# status_says looks for a text in the line of "systemctl status" that a node writes until it is ready
# for the first time, and in the log.
status_says() { # $1: number of the machine, $2: pattern
  on "$1" systemctl status --full tally | grep -- "Status: .*$2" && log_says "$@"
}

log_says() { # $1: number of the machine, $2: pattern
  on "$1" sh -c 'journalctl "_SYSTEMD_INVOCATION_ID=$(systemctl show --value -p InvocationID tally)"' | grep -q -- "$2"
}

refuses_writes() { # $1: number of the machine, $2: pattern of the reason
  quietly curl --silent --cacert "$TALLY_CA_FILE" --header "Authorization: Bearer $(<"$TALLY_TOKEN_FILE")" \
    --request POST "https://10.0.0.$1:8101/v1/groups/probe/counters/writes/increase"
  printed '"code": *"no_leader"' '"definite": *true' "$2"
}
