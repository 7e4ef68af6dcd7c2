#!/usr/bin/env bash
# Tests scripts/cluster.sh: starts a cluster, kills and pauses nodes, and checks that they agree. With
# the argument "readme", it tests the commands in README.md instead. It uses its own ports and
# directory, and removes both.

set -u

unset CDPATH
scripts=$(cd "$(dirname "$0")" && pwd -P) || exit 1
# shellcheck source=scripts/lib/manual.sh
. "$scripts/lib/manual.sh"
cluster=$scripts/cluster.sh
work=$(mktemp -d "${TMPDIR:-/tmp}/tally cluster test.XXXXXX") || exit 1 # paths with spaces must work
unset "${!TALLY_@}" # otherwise the nodes would use the settings of a developer
export TALLY_CLUSTER_DIR=$work/cluster

# free_ports prints the first of 30 free ports. They are above those of the other tests, and below
# the ephemeral ports. Tests of several copies begin to search at different ones.
free_ports() {
  local attempt first port
  for ((attempt = 0; attempt < 92; attempt++)); do
    first=$((30000 + ($$ + attempt) % 92 * 30))
    for ((port = first; port < first + 30; port++)); do
      ! (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || continue 2
    done
    echo "$first"
    return
  done
  return 1
}

first=$(free_ports) || { echo "no free ports were found" >&2; exit 1; }
http=$((first / 10)) peer=$((first / 10 + 1)) redis=$((first / 10 + 2)) # without their last digit
export TALLY_HTTP_PORT=${http}1 TALLY_PEER_PORT=${peer}1 TALLY_REDIS_PORT=${redis}1

main() {
  step "up says what is wrong with its arguments"
  refuses "no cluster in" "$cluster" status
  refuses "want a number" "$cluster" up --nodes many
  refuses "too close together" env TALLY_PEER_PORT=${http}2 "$cluster" up
  refuses "want a port" env TALLY_HTTP_PORT=08101 "$cluster" up
  refuses "unknown command" "$cluster" upp
  quietly "$cluster" down
  quietly "$cluster" clean

  step "a damaged plan runs no commands"
  mkdir "$TALLY_CLUSTER_DIR"
  # shellcheck disable=SC2016 # it must not expand here either
  echo 'PATH[$(id>&2)] 8101 9101 6381' >"$TALLY_CLUSTER_DIR/plan"
  refuses "plan is damaged" "$cluster" status
  ! grep -q uid= "$work/out" || fail "it ran a command"
  rm -r "$TALLY_CLUSTER_DIR"

  step "a cluster from before 0.9.0 is not called damaged, and stays"
  mkdir -p "$TALLY_CLUSTER_DIR/n1/data"
  echo "3 8101 9101" >"$TALLY_CLUSTER_DIR/plan"
  for command in up status clean; do
    refuses "from before 0.9.0" "$cluster" $command
    printed "cluster/ID/data" "tally migrate" OLD-VERSIONS.md
  done
  [ -d "$TALLY_CLUSTER_DIR/n1/data" ] || fail "its data is gone"
  rm -r "$TALLY_CLUSTER_DIR"

  step "up in two terminals at once starts three nodes, and prints what to paste"
  "$cluster" up >"$work/other" 2>&1 &
  "$cluster" up >"$work/out" 2>&1 || fail "up failed"
  printed "increase" "TALLY_CLUSTER_DIR=.*scripts/cluster.sh kill" n1 n2 n3
  wait $! || { cat "$work/other"; fail "the other up failed"; }
  for port in ${http}1 ${http}2 ${http}3; do
    request GET "$port" /readyz
    expect_status 200
  done
  pids=$(cat "$TALLY_CLUSTER_DIR"/n?/pid)

  step "up again changes nothing, although a command was killed before it"
  ln -s "$(sh -c 'echo $$')" "$TALLY_CLUSTER_DIR/lock"
  # shellcheck disable=SC2016 # for the inner shell
  quietly bash -c 'cd "$0/.." && CDPATH=$PWD scripts/cluster.sh up' "$scripts"
  [ "$pids" = "$(cat "$TALLY_CLUSTER_DIR"/n?/pid)" ] || fail "the processes changed"
  refuses "n1 runs with the identity none, not jwt.*cluster.sh down" env TALLY_IDENTITY=jwt "$cluster" up
  refuses "has 3 nodes" "$cluster" up --nodes 5
  refuses "uses the ports from ${http}1" env TALLY_HTTP_PORT=${http}5 "$cluster" status

  step "a second cluster on the same ports is told so and leaves nothing"
  refuses "port ${http}1 is taken" env TALLY_CLUSTER_DIR="$work/second" "$cluster" up
  [ ! -e "$work/second/plan" ] || fail "a plan was left"

  step "every node counts"
  for port in ${http}1 ${http}2 ${http}3; do count "$port"; done
  reads ${http}3

  step "without the leader the others count"
  leader=$(leader_id) || fail "no leader"
  quietly "$cluster" kill
  refuses "is down already" "$cluster" kill "$leader"
  survivors=""
  for id in n1 n2 n3; do [ "$id" = "$leader" ] || survivors="$survivors $http${id#n}"; done
  for port in $survivors; do count_until_done "$port"; done
  "$cluster" status >"$work/out" 2>&1 || fail "status failed"
  printed "$leader is down"

  step "the killed node starts again and all agree"
  quietly env TALLY_LOG_LEVEL=info "$cluster" up
  quietly "$cluster" kill "$leader"
  quietly "$cluster" start "$leader"
  printed "keeps TALLY_LOG_LEVEL"
  quietly "$cluster" start "$leader"
  await "all three agree" agree

  step "during an election, kill waits for the new leader"
  quietly "$cluster" kill
  quietly "$cluster" kill
  quietly "$cluster" up
  await "all three agree" agree

  step "a paused leader is replaced and catches up"
  leader=$(leader_id) || fail "no leader"
  quietly "$cluster" pause
  refuses "is paused: .*scripts/cluster.sh resume" "$cluster" start "$leader"
  refuses "only a running node" "$cluster" pause "$leader"
  for id in n1 n2 n3; do [ "$id" = "$leader" ] || count_until_done "$http${id#n}"; done
  quietly "$cluster" resume "$leader"
  refuses "not paused" "$cluster" resume "$leader"
  await "all three agree" agree

  step "a pid file that names another process is ignored"
  quietly "$cluster" kill n3
  echo $$ >"$TALLY_CLUSTER_DIR/n3/pid"
  refuses "is down already" "$cluster" kill n3
  quietly "$cluster" up
  reads ${http}3

  step "a node whose port is taken does not start, and its cluster stays"
  quietly "$cluster" kill n1
  mv "$TALLY_CLUSTER_DIR/n1" "$work/n1" || fail "cannot move the node away"
  quietly second up --nodes 1
  if [ -d /proc/self ]; then
    ! grep -q TALLY_TOKEN "/proc/$(cat "$work/second/n1/pid")/environ" || fail "the node has the token of the admin"
  fi
  # shellcheck disable=SC2016 # as it is printed
  printed 'Bearer $(cat .*token)'
  request GET ${http}1 /readyz "Origin: https://example.org"
  [ "$allowed" = https://example.org ] || fail "the allowed origin is '$allowed'"
  refuses "port ${http}1 is taken" "$cluster" start n1
  quietly second down
  refuses "required tokens" env TALLY_CLUSTER_DIR="$work/second" TALLY_PEER_PORT=${peer}5 TALLY_REDIS_PORT=${redis}5 "$cluster" start n1
  quietly second clean
  mv "$work/n1" "$TALLY_CLUSTER_DIR/n1" || fail "cannot move the node back"
  quietly "$cluster" start n1

  step "down waits for another command"
  ln -s $$ "$TALLY_CLUSTER_DIR/lock"
  "$cluster" down >"$work/out" 2>&1 &
  await "it says so" grep -q "waiting for another cluster.sh, process $$" "$work/out"
  reads ${http}3
  rm "$TALLY_CLUSTER_DIR/lock"

  step "down stops all nodes cleanly, up finds everything again"
  wait $! || fail "down failed"
  ! grep -l "did not stop\|stopped itself" "$TALLY_CLUSTER_DIR"/n?/log || fail "a node did not stop cleanly"
  ports_are_free
  refuses "no majority .*: .*scripts/cluster.sh up" "$cluster" start n1
  quietly "$cluster" up
  reads ${http}2

  step "a node that cannot start takes with it only what this up has started"
  quietly "$cluster" down
  mv "$TALLY_CLUSTER_DIR/n3/data" "$work/data" || fail "cannot move the data away"
  echo "in the way" >"$TALLY_CLUSTER_DIR/n3/data"
  refuses "n3 ended" "$cluster" up
  ports_are_free
  rm "$TALLY_CLUSTER_DIR/n3/data"
  mv "$work/data" "$TALLY_CLUSTER_DIR/n3/data" || fail "cannot move the data back"

  step "without a removed node the others start again"
  quietly "$cluster" up
  quietly "$TALLY_CLUSTER_DIR/tally" -e 127.0.0.1:${http}1 remove n3
  quietly "$cluster" down
  quietly "$cluster" up
  printed "n3 was removed"
  reads ${http}1
  quietly "$cluster" kill n3
  refuses "n3 was removed" "$cluster" start n3
  quietly "$cluster" status
  ! grep -q "start n3" "$work/out" || fail "status advises to start a removed node"

  step "the others join a migrated node, also after its old files are deleted"
  quietly "$TALLY_CLUSTER_DIR/tally" -e 127.0.0.1:${http}1 backup "$work/backup"
  # Like a migrated node, a restored one is a new cluster of its own.
  quietly "$TALLY_CLUSTER_DIR/tally" restore "$work/backup" --copy --node-id n2 --data-dir "$work/data"
  quietly "$cluster" clean
  mkdir -p "$TALLY_CLUSTER_DIR/n2" "$work/data/before-migration"
  mv "$work/data" "$TALLY_CLUSTER_DIR/n2/" || fail "cannot move the data"
  quietly "$cluster" up
  reads ${http}1
  quietly "$cluster" down
  rmdir "$TALLY_CLUSTER_DIR/n2/data/before-migration"
  quietly "$cluster" up
  reads ${http}3

  step "clean leaves nothing"
  quietly "$cluster" clean
  ports_are_free
  [ ! -e "$TALLY_CLUSTER_DIR" ] || fail "the directory is still there"

  step "with --tls nodes and clients use it"
  quietly "$cluster" up --tls
  quietly "$cluster" up
  local count_line
  count_line=$(sed -n 's/^Count: *curl //p' "$work/out")
  export TALLY_CA_FILE=$TALLY_CLUSTER_DIR/tls/ca.crt
  quietly "$TALLY_CLUSTER_DIR/tally" -e "127.0.0.1:${http}3" increase room likes
  request GET ${http}1 /readyz
  expect_status 400
  if type -P curl >/dev/null; then
    quietly eval "command curl --silent $count_line"
    printed '"value":2'
    quietly command curl --silent --cacert "$TALLY_CA_FILE" "https://localhost:${http}2/metrics"
    printed tally_peer_tls_expiry_seconds tally_http_tls_expiry_seconds
  fi
  quietly "$cluster" clean
  [ ! -e "$TALLY_CLUSTER_DIR" ] || fail "certificates are left"
}

# --- helpers -----------------------------------------------------------------

acknowledged=0 # increments that were answered with 200
unknown=0      # increments that were answered with 504: they may have happened

step() { echo "  $*"; }

fail() {
  echo "FAIL: $*" >&2
  [ ! -s "$work/out" ] || { echo "the last output was:" >&2; cat "$work/out" >&2; }
  for log in "$TALLY_CLUSTER_DIR"/n?/log; do
    [ -f "$log" ] && { echo "the end of $log:" >&2; tail -n 15 "$log" >&2; }
  done
  exit 1
}

finish() { # $1: exit code
  trap - EXIT INT TERM HUP
  [ ! -d "$work/second" ] || second clean >/dev/null 2>&1
  "$cluster" clean >/dev/null 2>&1
  rm -rf "$work"
  exit "$1"
}

# readme runs the commands of the walk-through in README.md, and of the page that continues it, and
# compares what they print.
readme() {
  local line more port="s/:810([0-9])/:${http}\\1/g" # the ports of this test
  cd "$scripts/.." || fail "cannot enter the checkout"
  # The README sleeps until its long poll has begun. A busy machine can need longer.
  # shellcheck disable=SC2317 # the README calls it
  sleep() { if [ "$1" = 1 ]; then await "the long poll waits" has_watcher ${http}3; else command sleep "$1"; fi; }
  while IFS= read -r line; do
    case $line in
      "") ;;
      "$ "*)
        while [[ $line == *\\ ]] && IFS= read -r more; do line=${line%?}$more; done
        step "${line#??}"
        : >"$work/out"
        eval "$(sed -E "$port" <<<"${line#??}")" </dev/null >>"$work/out" 2>&1 # a long poll appends later
        case $line in
          *" up") "$TALLY_CLUSTER_DIR/tally" -e "127.0.0.1:${http}1" transfer-leader n2 >/dev/null || fail "n2 does not lead" ;;
          *" kill") await "another node leads" leader_id >/dev/null ;;
        esac ;;
      *) await "the manual promises: $line" has_printed "$line" ;;
    esac
  done < <(code_in README.md Walk-through console && code_in docs/using/testing.md "" console)
  [ -s "$work/out" ] || fail "the manual has no commands"
}

has_printed() { without_numbers <"$work/out" | grep -qF -- "$(without_numbers <<<"$1")"; }

has_watcher() { # $1: port
  exec 4<>"/dev/tcp/127.0.0.1/$1" || return 1
  printf 'GET /metrics HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' >&4
  grep -q '^tally_watch_watchers.* [1-9]' <&4
}

# without_numbers replaces what differs between two runs of a command.
without_numbers() {
  sed -E 's/TALLY_CLUSTER_DIR=.* scripts/scripts/; s/[0-9a-f]{16}/HASH/g; s/:[0-9]{4,5}([^0-9]|$)/:PORT\1/g
    s/(evision|timeMs)":[0-9]+/\1":N/g; s/"cursor":"[^"]*"/CURSOR/; s/ +[0-9]+/ N/g; s/leader|follower/ROLE/; s/ +/ /g'
}

# curl sends a request with nothing but bash.
curl() { # [-s] [-X METHOD] URL [-H HEADER] [-d BODY]
  local method=GET address="" header="" data=""
  while [ $# -gt 0 ]; do
    case $1 in
      -s) ;;
      -X) method=$2; shift ;;
      -H) header=$2; shift ;;
      -d) data=$2; shift ;;
      *) address=${1#http://127.0.0.1:} ;;
    esac
    shift
  done
  request "$method" "${address%%/*}" "/${address#*/}" "$header" "$data" || return
  echo "$body"
}

# second runs a command of another cluster, which asks for tokens. Its first node
# uses the port of n1.
second() {
  [ -f "$work/token" ] || {
    (umask 077 && echo "a secret of at least 32 characters" >"$work/secret")
    "$TALLY_CLUSTER_DIR/tally" token --secret-file "$work/secret" --user root --role admin >"$work/token"
  }
  TALLY_CLUSTER_DIR="$work/second" TALLY_PEER_PORT=${peer}5 TALLY_REDIS_PORT=${redis}5 TALLY_CORS_ORIGIN=https://example.org \
    TALLY_IDENTITY=jwt TALLY_JWT_SECRET_FILE="$work/secret" TALLY_TOKEN_FILE="$work/token" "$cluster" "$@"
}

quietly() { "$@" >"$work/out" 2>&1 || fail "$* failed"; }

# refuses runs a command that must fail and say $1.
refuses() {
  local want=$1
  shift
  "$@" >"$work/out" 2>&1 && fail "$* should have failed"
  printed "$want"
}

printed() {
  local want
  for want in "$@"; do
    grep -q -- "$want" "$work/out" || fail "the output lacks: $want"
  done
}

# request sends one HTTP request with nothing but bash; sets status, body and allowed.
request() { # $1: method, $2: port, $3: path, $4: a header, or nothing, $5: a body, or nothing
  local line data=${5:+$5$'\n'} # cat ends the request with a newline
  status=000 body="" allowed=""
  exec 3<>"/dev/tcp/127.0.0.1/$2" || return 1
  # In one write, because a node that expects TLS answers the first one and closes the connection.
  cat <<<"$1 $3 HTTP/1.1"$'\r\n'"Host: 127.0.0.1:$2"$'\r\nContent-Length: '"${#data}"$'\r\nConnection: close\r\n'"${4:+$4$'\r\n'}"$'\r'"${5:+$'\n'$5}" >&3
  while IFS= read -r -t 10 line <&3; do
    line=${line%$'\r'}
    case $line in
      "HTTP/1."?" "*) status=${line#* } status=${status%% *} ;;
      "Access-Control-Allow-Origin: "*) allowed=${line#*: } ;;
      "{"*) body=$line ;;
    esac
  done
  exec 3>&-
}

expect_status() { [ "$status" = "$1" ] || fail "status $status instead of $1: $body"; }

count() { # $1: port
  request POST "$1" /v1/groups/room/counters/likes/increase
  expect_status 200
  acknowledged=$((acknowledged + 1))
}

# count_until_done tries until one increment is acknowledged.
count_until_done() { # $1: port
  local attempt
  for ((attempt = 0; attempt < 100; attempt++)); do
    request POST "$1" /v1/groups/room/counters/likes/increase
    case $status in
      200) acknowledged=$((acknowledged + 1)); return ;;
      503) sleep 0.1 ;;
      504) unknown=$((unknown + 1)) ;;
      *) expect_status 200 ;;
    esac
  done
  fail "port $1 does not count: $body"
}

# reads compares the counter with the acknowledged increments.
reads() { # $1: port
  local value
  request GET "$1" /v1/groups/room/counters/likes
  expect_status 200
  value=${body#*\"value\":}
  value=${value%%[!0-9]*}
  if [ "$value" -lt "$acknowledged" ] || [ "$value" -gt $((acknowledged + unknown)) ]; then
    fail "port $1 reads $body; $acknowledged increments were acknowledged, $unknown are unknown"
  fi
}

leader_id() { "$cluster" status | awk '$2 == "leader" { print $1 }' | grep .; }

# agree reports whether three members have the same state hash at the same index.
agree() {
  "$cluster" status >"$work/out" 2>&1 || return 1
  awk '$7 == "@" { seen++; distinct[$6 " " $8] = 1 }
       END { for (d in distinct) kinds++; exit !(seen == 3 && kinds == 1) }' "$work/out"
}

await() { # $1: for people, then a command
  local what=$1 deadline=$((SECONDS + 30))
  shift
  until "$@"; do
    [ $SECONDS -lt $deadline ] || fail "timed out: $what"
    sleep 0.1
  done
}

ports_are_free() {
  local port
  for port in ${http}1 ${http}2 ${http}3 ${peer}1 ${peer}2 ${peer}3; do
    ! (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null || fail "port $port is still in use"
  done
}

trap 'finish 1' INT TERM HUP
trap 'finish $?' EXIT
if [ "${1:-}" = readme ]; then readme; else main; fi
