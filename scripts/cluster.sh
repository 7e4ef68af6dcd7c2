#!/usr/bin/env bash
# Runs a cluster of Tally nodes on this machine. It needs bash 3.2 or later, and Go.

usage() {
  cat <<'TEXT'
usage: scripts/cluster.sh COMMAND

  up [--nodes N] [--tls]
                    build tally, start N nodes (default 3), and wait until all
                    are ready. If the cluster exists already, start the nodes
                    that are down, and resume those that are paused. With
                    --tls, the first up creates certificates: nodes authenticate
                    each other, and clients use https
  status            show the nodes
  kill [ID|leader]  end a node with SIGKILL (default: the leader)
  pause [ID|leader] stop a node with SIGSTOP (default: the leader)
  resume ID         continue a paused node
  start ID          start a node that is down, with the TALLY_... settings that
                    up gave it, unless you set them anew
  down              stop all nodes cleanly
  clean             down, then delete data and logs

Commands that change the cluster wait for each other.
Nodes are n1, n2, ...; clients use 127.0.0.1:8101 and up, the nodes among
themselves 127.0.0.1:9101 and up, Redis clients 127.0.0.1:6381 and up. Data and
logs are in .cluster/ID/, certificates in .cluster/tls/, where ca.crt is the authority.
Each Redis port is also a Sentinel, for the master name mymaster.

  TALLY_CLUSTER_DIR  another directory than .cluster
  TALLY_HTTP_PORT    another first port for clients
  TALLY_PEER_PORT    another first port between nodes
  TALLY_REDIS_PORT   another first port for Redis clients

Other TALLY_... variables are passed to the nodes, for example TALLY_LOG_LEVEL=debug.
To require tokens (docs/operating/install.md), set TALLY_IDENTITY=jwt and
TALLY_JWT_SECRET_FILE=~/.tally-secret. Then status, kill and pause need the token of
an admin in TALLY_TOKEN or TALLY_TOKEN_FILE. Web pages of http://localhost and
http://127.0.0.1 may call the nodes, unless TALLY_CORS_ORIGIN names other origins.
TEXT
}

set -u
unset CDPATH # if it is set, cd can enter another directory, and prints its name

root=$(cd "$(dirname "$0")/.." && pwd -P) || exit 1
dir=${TALLY_CLUSTER_DIR:-$root/.cluster}

start_seconds=30 # how long nodes may take to become ready
stop_seconds=15  # how long a clean stop may take; more than --shutdown-timeout

main() {
  # Without a trap, bash ignores Ctrl-C if the program that it waits for ends normally.
  trap 'exit 130' INT TERM HUP
  local command=${1:-}
  [ $# -gt 0 ] && shift
  [ "$command" != up ] || mkdir -p "$dir" || exit 1
  # Resolve the path of the directory, because it identifies the processes.
  [ -d "$dir" ] && dir=$(cd "$dir" && pwd -P)
  self=$0 # how commands that are printed call this script for this cluster
  [ -z "${TALLY_CLUSTER_DIR:-}" ] || self="TALLY_CLUSTER_DIR=$(printf %q "$dir") $0"
  tally=$dir/tally
  plan=$dir/plan # the settings of the first up: number of nodes, and the first port of each kind

  case $command in up | kill | pause | resume | start | down | clean) lock "$command" ;; esac
  case $command in
    up) up "$@" ;;
    status | down | clean) [ $# -eq 0 ] || die "$command takes no arguments"; "$command" ;;
    kill | pause) [ $# -le 1 ] || die "$command takes one node at most"; require_plan; "${command}_node" "${1:-leader}" ;;
    resume | start) [ $# -eq 1 ] || die "$command needs a node ID"; require_plan; "${command}_node" "$1" ;;
    -h | --help | help) usage ;;
    "") usage >&2; exit 2 ;;
    *) echo "unknown command: $command" >&2; usage >&2; exit 2 ;;
  esac
}

# --- commands ----------------------------------------------------------------

up() {
  local wanted="" wanted_tls="" id
  while [ $# -gt 0 ]; do
    case $1 in
      --nodes) wanted=${2:-}; shift 2 || die "--nodes needs a number" ;;
      --nodes=*) wanted=${1#--nodes=}; shift ;;
      --tls) wanted_tls=yes; shift ;;
      *) die "up does not know $1" ;;
    esac
  done
  make_plan "$wanted"
  require_same_identity
  for id in $ids; do
    [ "$(state_of "$id")" = down ] && require_free_ports "$id"
  done
  [ -f "$plan" ] || echo "$nodes $http_port $peer_port $redis_port" >"$plan" || die "cannot write $plan"
  # The user deletes before-migration later, so a file remembers the migration.
  for id in $ids; do
    [ ! -d "$dir/$id/data/before-migration" ] || : >"$dir/migrated" || die "cannot write $dir/migrated"
  done
  build
  [ -z "$wanted_tls" ] || make_certificates

  started="" # the nodes to stop if this call fails
  trap 'abandon "interrupted"' INT TERM HUP
  for id in $ids; do
    case $(state_of "$id") in
      down)
        started="$started $id"
        launch "$id" || abandon "$id could not be started"
        save_settings "$id"
        ;;
      paused) signal_node CONT "$id" ;;
    esac
  done
  # shellcheck disable=SC2086 # IDs are words
  await_ready $ids || abandon "$failure"
  trap - INT TERM HUP
  status && lines_to_paste
  echo
  echo "In a browser:         $(url_of n1)/console/"
}

status() {
  require_plan
  require_running_node
  local id members
  members=$("$tally" status --output table --endpoints "$(running_nodes)") || return 1
  echo "$members"
  for id in $ids; do
    grep -q "^$id " <<<"$members" || continue # it was removed, and cannot start
    case $(state_of "$id") in
      paused) echo "$id is paused: $self resume $id" ;;
      down) echo "$id is down: $self start $id" ;;
    esac
  done
}

kill_node() {
  local id
  id=$(resolve "$1") || exit 1
  [ "$(state_of "$id")" != down ] || die "$id is down already"
  signal_node KILL "$id"
  await_down 5 "$id" || die "$id did not end"
  echo "$id was killed. Start it again: $self start $id"
}

pause_node() {
  local id
  id=$(resolve "$1") || exit 1
  [ "$(state_of "$id")" = running ] || die "$id is $(state_of "$id"); only a running node can be paused"
  signal_node STOP "$id"
  echo "$id is paused. Continue it: $self resume $id"
}

resume_node() {
  local id
  id=$(resolve "$1") || exit 1
  [ "$(state_of "$id")" = paused ] || die "$id is $(state_of "$id"), not paused"
  signal_node CONT "$id"
  echo "$id continues."
}

start_node() {
  local id other alive=1 # counts this node
  id=$(resolve "$1") || exit 1
  case $(state_of "$id") in
    running) echo "$id runs already."; return ;;
    paused) die "$id is paused: $self resume $id" ;;
  esac
  require_free_ports "$id"
  for other in $ids; do
    pid_of "$other" >/dev/null && alive=$((alive + 1))
  done
  [ $((2 * alive)) -gt "$nodes" ] || die "no majority would run with $id; start all nodes: $self up"
  load_settings "$id"
  started=$id
  trap 'abandon "interrupted"' INT TERM HUP
  launch "$id" || abandon "$id could not be started"
  await_ready "$id" || abandon "$failure"
  echo "$id is ready: $(url_of "$id")"
}

down() {
  [ -f "$plan" ] || return 0
  read_plan
  # shellcheck disable=SC2086 # IDs are words
  stop_nodes $ids
}

clean() {
  [ -f "$plan" ] || return 0
  down || exit 1
  rm -rf "${dir:?}/tls"
  local id
  for id in $ids; do
    rm -rf "${dir:?}/$id"
  done
  rm -f "$tally" "$tally.new" "$plan" "$dir/migrated"
  trap - EXIT
  unlock || echo "left as it is, since it holds other files: $dir"
}

# --- one command at a time ---------------------------------------------------

# lock waits until no other command changes the cluster. The link names the
# process that holds the lock.
lock() { # $1: command
  local problem holder told=""
  while [ "$1" = up ] || [ -d "$dir" ]; do
    mkdir -p "$dir" || exit 1
    problem=$(LC_ALL=C ln -s $$ "$dir/lock" 2>&1) && trap unlock EXIT && return
    case $problem in *"File exists" | *"No such file or directory") ;; *) die "$problem" ;; esac
    holder=$(readlink "$dir/lock") || continue
    if [ "$holder" = $$ ] || ! kill -0 "$holder" 2>/dev/null; then
      remove_lock_of "$holder" && continue
    fi
    [ -n "$told" ] || echo "waiting for another cluster.sh, process $holder; if there is none, remove $dir/lock" >&2
    told=yes
    sleep 0.1
  done
}

# remove_lock_of removes the lock of a process that was killed. One process at a
# time may do that, or a slow one could remove a newer lock.
remove_lock_of() { # $1: process ID
  mkdir "$dir/unlocking" 2>/dev/null || return 1
  [ "$(readlink "$dir/lock")" != "$1" ] || rm -f "$dir/lock"
  rmdir "$dir/unlocking"
}

# unlock also removes the directory if nothing else is in it.
unlock() {
  rm -f "$dir/lock"
  rmdir "$dir" 2>/dev/null
}

# --- the plan: which nodes there are and where -------------------------------

make_plan() { # $1: how many nodes, or nothing
  case $1 in
    "") ;;
    *[!0-9]* | 0*) die "--nodes $1: want a number from 1 to 9" ;;
    ?) ;;
    *) die "--nodes $1: want a number from 1 to 9" ;;
  esac
  if [ -f "$plan" ]; then
    read_plan
    if [ -n "$1" ] && [ "$1" != "$nodes" ]; then
      die "this cluster has $nodes nodes. For another number begin anew, without its data: $self clean"
    fi
    return
  fi
  nodes=${1:-3} http_port=${TALLY_HTTP_PORT:-8101} peer_port=${TALLY_PEER_PORT:-9101} redis_port=${TALLY_REDIS_PORT:-6381}
  check_port TALLY_HTTP_PORT "$http_port"
  check_port TALLY_PEER_PORT "$peer_port"
  check_port TALLY_REDIS_PORT "$redis_port"
  check_distance TALLY_HTTP_PORT "$http_port" TALLY_PEER_PORT "$peer_port"
  check_distance TALLY_HTTP_PORT "$http_port" TALLY_REDIS_PORT "$redis_port"
  check_distance TALLY_PEER_PORT "$peer_port" TALLY_REDIS_PORT "$redis_port"
  name_nodes
}

check_distance() { # two variables, each with its value
  if [ "$2" -lt $(($4 + nodes)) ] && [ "$4" -lt $(($2 + nodes)) ]; then
    die "$1 $2 and $3 $4 are too close together for $nodes nodes"
  fi
}

check_port() { # $1: variable, $2: its value
  case $2 in
    "" | 0* | *[!0-9]* | ??????*) ;;
    *) [ "$2" -ge 1 ] && [ "$2" -le 65000 ] && return ;;
  esac
  die "$1=$2: want a port from 1 to 65000"
}

require_plan() {
  [ -f "$plan" ] || die "there is no cluster in $dir; start one: $self up"
  read_plan
}

read_plan() {
  read -r nodes http_port peer_port redis_port _ <"$plan"
  if [[ "$nodes $http_port $peer_port $redis_port" =~ ^[1-9](\ [1-9][0-9]*){2}\ $ ]]; then
    die "this cluster is from before 0.9.0. The data of each node is in $dir/ID/data, and is unchanged.
Convert it with tally migrate: see \"With scripts/cluster.sh\" in OLD-VERSIONS.md"
  fi
  # Arithmetic would run a command that somebody wrote in place of a number.
  [[ "$nodes $http_port $peer_port $redis_port" =~ ^[1-9](\ [1-9][0-9]*){3}$ ]] || die "$plan is damaged; remove $dir to begin anew"
  if [ "${TALLY_HTTP_PORT:-$http_port} ${TALLY_PEER_PORT:-$peer_port} ${TALLY_REDIS_PORT:-$redis_port}" != "$http_port $peer_port $redis_port" ]; then
    die "this cluster uses the ports from $http_port, $peer_port and $redis_port on. Unset TALLY_HTTP_PORT, TALLY_PEER_PORT and TALLY_REDIS_PORT; or name another TALLY_CLUSTER_DIR; or begin anew, without its data: unset them and $self clean"
  fi
  name_nodes
}

name_nodes() {
  local i
  ids="" initial_cluster=""
  for ((i = 1; i <= nodes; i++)); do
    ids="$ids n$i"
    initial_cluster="$initial_cluster,n$i=127.0.0.1:$((peer_port + i - 1))"
  done
  ids=${ids# } initial_cluster=${initial_cluster#,}
  trust_nodes
}

# trust_nodes makes this script call nodes with certificates over https.
trust_nodes() {
  scheme=http
  [ -d "$dir/tls" ] || return 0
  scheme=https
  export TALLY_CA_FILE="$dir/tls/ca.crt"
}

http_port_of() { echo $((http_port + ${1#n} - 1)); }
redis_port_of() { echo $((redis_port + ${1#n} - 1)); }
peer_port_of() { echo $((peer_port + ${1#n} - 1)); }
url_of() { echo "$scheme://127.0.0.1:$(http_port_of "$1")"; }

peer_addresses_except() { # $1: node ID
  local id list=""
  for id in $ids; do
    [ "$id" = "$1" ] || list="$list,127.0.0.1:$(peer_port_of "$id")"
  done
  echo "${list#,}"
}

# resolve prints the node ID meant by $1, an ID or "leader". During an election it waits for the
# new leader.
resolve() {
  local id deadline=$((SECONDS + start_seconds))
  for id in $ids; do
    [ "$id" = "$1" ] && echo "$id" && return
  done
  [ "$1" = leader ] || die "there is no node $1; the nodes are $ids"
  require_running_node
  until id=$(leader_now 2>/dev/null); do
    [ $SECONDS -lt $deadline ] || id=$(leader_now) || die "no leader is known; name a node ID"
    sleep 0.2
  done
  case " $ids " in
    *" $id "*) echo "$id" ;;
    *) die "the leader is $id, which was not started by this script; name one of $ids" ;;
  esac
}

# leader_now prints the ID of the leader, or fails unless there is exactly one.
leader_now() {
  "$tally" status --output plain --endpoints "$(running_nodes)" |
    awk '$2 == "leader" { id = $1; count++ } END { if (count != 1) exit 1; print id }'
}

# running_nodes prints the URLs of the nodes that run, with commas between them.
running_nodes() {
  local id urls=""
  for id in $ids; do
    [ "$(state_of "$id")" = running ] && urls="$urls,$(url_of "$id")"
  done
  echo "${urls#,}"
}

require_running_node() { [ -n "$(running_nodes)" ] || die "no node runs; start them: $self up"; }

# require_same_identity fails if a node would keep running with another identity setting.
require_same_identity() {
  local id has wanted=${TALLY_IDENTITY:-none}
  for id in $ids; do
    pid_of "$id" >/dev/null || continue
    has=$(cat "$dir/$id/identity" 2>/dev/null) || has=none
    [ "$has" = "$wanted" ] || die "$id runs with the identity $has, not $wanted. Set TALLY_IDENTITY=$has, or stop all nodes first: $self down"
  done
}

# save_settings records the variables with which up has started a node. launch remembers the identity.
save_settings() ( # $1: node ID
  umask 077
  for name in $(compgen -e TALLY_); do
    case ${name#TALLY_} in
      IDENTITY | TOKEN | TOKEN_FILE | ENDPOINTS | CA_FILE | USER | CLUSTER_DIR | *_PORT) ;;
      *) printf '%s=%s\0' "$name" "${!name}" ;;
    esac
  done >"$dir/$1/settings"
)

# load_settings exports the saved variables that are not set. They may not fit another identity.
load_settings() { # $1: node ID
  local setting name identity
  identity=$(cat "$dir/$1/identity" 2>/dev/null) || identity=none
  [ -f "$dir/$1/settings" ] && [ "$identity" = "${TALLY_IDENTITY:-none}" ] || return 0
  while IFS= read -r -d '' setting; do
    name=${setting%%=*}
    if [[ $name =~ ^TALLY_[A-Z0-9_]+$ ]] && [ -z "${!name+set}" ]; then
      export "$name=${setting#*=}"
      echo "$1 keeps $name from up." >&2
    fi
  done <"$dir/$1/settings"
}

# --- processes ---------------------------------------------------------------

build() {
  command -v go >/dev/null || die "Go is needed to build tally: https://go.dev/dl"
  echo "Building tally. The first build can take a few minutes." >&2
  # Built beside it and then renamed, because running nodes still use the old binary.
  cp -p "$tally" "$tally.new" 2>/dev/null # go does not link again if this copy is current
  (cd "$root" && . scripts/lib/goflags.sh && go build -o "$tally.new" ./cmd/tally) || die "tally does not build"
  mv -f "$tally.new" "$tally"
}

# make_certificates gives each node a certificate for other nodes and for clients.
make_certificates() {
  [ ! -d "$dir/tls" ] || return 0
  [ ! -d "$dir/n1/data" ] || die "this cluster runs without TLS. Begin anew, without its data: $self clean"
  # Rename the directory only when it is complete.
  rm -rf "$dir/tls.new"
  "$tally" certs "$dir/tls.new" --nodes "${ids// /,}" --host 127.0.0.1,localhost >/dev/null || die "the certificates could not be made"
  mv "$dir/tls.new" "$dir/tls"
  trust_nodes
}

# launch starts a node in the background and returns when the node can be
# recognised by its pid file, or has ended already.
launch() { # $1: node ID
  local id=$1 data=$dir/$1/data log=$dir/$1/log members=--initial-cluster=$initial_cluster
  # A migrated node is a cluster already, which the others join.
  [ ! -f "$dir/migrated" ] || members=--join=$(peer_addresses_except "$id")
  mkdir -p "$dir/$id" && echo "--- start $(date)" >>"$log" || return 1
  # Remember TALLY_IDENTITY. If another terminal lacks it, the node would accept any client.
  if [ -n "${TALLY_IDENTITY:-}" ]; then
    echo "$TALLY_IDENTITY" >"$dir/$id/identity"
  elif grep -qs jwt "$dir/$id/identity"; then
    echo "$id has required tokens so far; set the same variables as then, or TALLY_IDENTITY=none" >&2
    return 1
  fi
  (
    unset TALLY_TOKEN TALLY_TOKEN_FILE # they are for commands that call nodes
    export TALLY_LOG_FORMAT="${TALLY_LOG_FORMAT:-text}" # people read this log
    export TALLY_CORS_ORIGIN="${TALLY_CORS_ORIGIN-http://localhost:*,http://127.0.0.1:*}"
    if [ -d "$dir/tls" ]; then
      export TALLY_PEER_TLS_CA="$dir/tls/ca.crt" TALLY_PEER_TLS_CERT="$dir/tls/$id.crt" TALLY_PEER_TLS_KEY="$dir/tls/$id.key"
      export TALLY_HTTP_TLS_CERT="$dir/tls/$id.crt" TALLY_HTTP_TLS_KEY="$dir/tls/$id.key"
    fi
    trap '' HUP INT # the node keeps running when this terminal is closed
    # The inner shell writes its own process ID and then becomes the node, so
    # that there is never a node without a pid file.
    # shellcheck disable=SC2016 # expanded by the inner shell
    exec sh -c 'echo $$ >"$0" && exec "$@"' "$dir/$id/pid" \
      "$tally" serve --data-dir "$data" --node-id "$id" \
      --http-addr "127.0.0.1:$(http_port_of "$id")" --peer-addr "127.0.0.1:$(peer_port_of "$id")" \
      --redis-addr "127.0.0.1:$(redis_port_of "$id")" "$members" \
      </dev/null >>"$log" 2>&1
  ) &
  local pid=$!
  disown "$pid" # so that this shell does not report the end of the node
  while kill -0 "$pid" 2>/dev/null && ! pid_of "$id" >/dev/null; do sleep 0.02; done
}

# pid_of prints the process ID of a node that runs or is paused. It checks the command line,
# because another process may have the old ID of a node. So signals are only sent to nodes
# that were started here for this data directory.
pid_of() { # $1: node ID
  local pid line
  { read -r pid <"$dir/$1/pid"; } 2>/dev/null || return 1
  case $pid in "" | *[!0-9]*) return 1 ;; esac
  if [ -r "/proc/$pid/cmdline" ]; then
    line=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")
  else
    line=$(ps -ww -o command= -p "$pid" 2>/dev/null)
  fi
  case $line in
    "$tally serve --data-dir $dir/$1/data "*) echo "$pid" ;;
    *) return 1 ;;
  esac
}

# state_of prints running, paused or down.
state_of() { # $1: node ID
  local pid word letter="" rest
  pid=$(pid_of "$1") || { echo down; return; }
  if [ -r "/proc/$pid/status" ]; then
    while read -r word letter rest; do [ "$word" = State: ] && break; done <"/proc/$pid/status"
  else
    letter=$(ps -o state= -p "$pid" 2>/dev/null)
  fi
  case $letter in T* | t*) echo paused ;; *) echo running ;; esac
}

signal_node() { # $1: signal, $2: node ID
  local pid
  pid=$(pid_of "$2") && kill "-$1" "$pid" 2>/dev/null # it may have ended meanwhile
}

# stop_nodes stops all nodes at once, and kills those that do not stop in time.
stop_nodes() { # node IDs
  local id
  for id in "$@"; do
    signal_node TERM "$id"
    signal_node CONT "$id" # a paused process gets the signal when it continues
  done
  await_down "$stop_seconds" "$@" && return
  for id in "$@"; do
    signal_node KILL "$id" && echo "$id did not stop within $stop_seconds s and was killed; see $dir/$id/log" >&2
  done
  await_down 5 "$@"
}

await_down() { # $1: seconds, then node IDs
  local id all deadline=$((SECONDS + $1))
  shift
  while :; do
    all=yes
    for id in "$@"; do pid_of "$id" >/dev/null && all=no; done
    [ $all = yes ] && return
    [ $SECONDS -ge $deadline ] && return 1
    sleep 0.05
  done
}

# await_ready waits until the nodes are ready, except those that were removed from the cluster: the
# others work without them. If it fails, it sets failure to the reason and culprit to the node with
# the problem.
await_ready() { # node IDs
  local id said deadline=$((SECONDS + start_seconds))
  for id in "$@"; do
    culprit=$id
    until said=$("$tally" wait --writable --endpoints "$(url_of "$id")" --timeout 500ms 2>&1); do
      case $said in
        *"$id was removed from the cluster"*)
          failure="$id was removed from the cluster"
          [ $# -gt 1 ] || return 1
          echo "$failure"
          continue 2
          ;;
      esac
      # This node may be waiting because another one has ended.
      for culprit in "$@"; do
        [ "$(state_of "$culprit")" = down ] && failure="$culprit ended" && return 1
      done
      culprit=$id
      if [ $SECONDS -ge $deadline ]; then
        failure="$id is not ready after $start_seconds s: $said"
        return 1
      fi
    done
  done
}

# abandon stops the nodes that this call has started, prints the reason, and exits.
abandon() { # $1: why
  trap '' INT TERM HUP
  echo "$1" >&2
  if [ -n "${culprit:-}" ] && [ -f "$dir/$culprit/log" ]; then
    echo "the last lines of $dir/$culprit/log:" >&2
    tail -n 10 "$dir/$culprit/log" >&2
  fi
  # shellcheck disable=SC2086 # IDs are words
  stop_nodes $started
  exit 1
}

# --- ports -------------------------------------------------------------------

require_free_ports() { # $1: node ID
  require_free_port "$(http_port_of "$1")" TALLY_HTTP_PORT "$1 needs it for clients"
  require_free_port "$(peer_port_of "$1")" TALLY_PEER_PORT "$1 needs it for the other nodes"
  require_free_port "$(redis_port_of "$1")" TALLY_REDIS_PORT "$1 needs it for Redis clients"
}

require_free_port() { # $1: port, $2: variable that moves it, $3: who needs it
  for _ in 1 2 3 4 5 6 7 8 9 10; do
    (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null || return 0
    sleep 0.1 # a killed process closes its ports after it has left the list of processes
  done
  echo "port $1 is taken$(owner_of_port "$1"); $3." >&2
  [ ! -f "$plan" ] || die "End that program and try again."
  die "End that program, or choose other ports: $2=<first port> $self up"
}

# owner_of_port prints the process that uses a port, if a tool for that is installed.
owner_of_port() { # $1: port
  local line=""
  if command -v lsof >/dev/null; then
    line=$(lsof -nP -iTCP:"$1" -sTCP:LISTEN 2>/dev/null | awk 'NR == 2 { print $1 ", process " $2 }')
  elif command -v ss >/dev/null; then
    line=$(ss -Hltnp "sport = :$1" 2>/dev/null | sed -n 's/.*users:(("\([^"]*\)",pid=\([0-9]*\).*/\1, process \2/p')
  fi
  [ -z "$line" ] || echo " by $line"
}

# --- for people --------------------------------------------------------------

lines_to_paste() {
  local id leader first other bearer="" options=""
  if [ "${TALLY_IDENTITY:-none}" = jwt ]; then
    # shellcheck disable=SC2016 # for the shell that it is pasted into
    bearer='$TALLY_TOKEN'
    [ -z "${TALLY_TOKEN_FILE:-}" ] || bearer="\$(cat $(printf %q "$TALLY_TOKEN_FILE"))"
    options="-H \"Authorization: Bearer $bearer\" "
  fi
  [ "$scheme" = http ] || options="--cacert $(printf %q "$TALLY_CA_FILE") $options"
  leader=$(leader_now) || return 0
  first=$(url_of n1) other=$first
  for id in $ids; do
    [ "$id" != "$leader" ] && "$tally" wait --timeout 0 --endpoints "$(url_of "$id")" >/dev/null 2>&1 && other=$(url_of "$id")
  done
  cat <<TEXT

Count:                curl -X POST $options$first/v1/groups/room/counters/likes/increase
Read on another node: curl $options$other/v1/groups/room/counters
In a second terminal: curl -N -H 'Accept: text/event-stream' $options$other/v1/groups/room/watch
TEXT
  [ "$nodes" -ge 3 ] || return 0
  cat <<TEXT
Kill the leader:      $self kill
Count again:          curl -X POST $options$other/v1/groups/room/counters/likes/increase
Start it again:       $self start $leader
See all agree:        $self status
TEXT
}

die() {
  echo "$*" >&2
  exit 1
}

main "$@"
