#!/usr/bin/env bash
# Makes real faults on real clusters, in about ten minutes: every kind of fault at least
# once on three nodes, then some kinds on five nodes with TLS, then failing leaders under
# rate limiters, surges and skips, then the kinds of --peers, then some kinds with the other log store,
# a short storage timeout and no history. It needs Go and Linux.
# As root, with iproute2, nftables, e2fsprogs and mount, it can make every fault.
# Each run prints the faults that it cannot make, and the programs that it lacks.

usage() {
  cat <<'TEXT'
usage: scripts/jepsen-lite.sh [--seed N] [--out FOLDER] [--time DURATION] [FLAG...]

  --seed N         decides the faults and what clients send (default 1)
  --out FOLDER     parent of the folders of all runs (default jepsen-runs)
  --time DURATION  one run of three nodes instead of the suite, such as 3m; from
                   3m on it has every kind of fault at least once
  --exec COMMAND   test your own program, which finds the nodes in TALLY_ENDPOINTS;
                   with the Go or JavaScript client, add --lose-responses 20s
  --scenario LIST  exactly these faults, such as partition-leader:5s,kill-follower
  --list           list the kinds of faults

Each flag except for --seed and --out makes one run instead of the suite. Other flags,
such as --round-trip and --node-flags, are those of: go run ./jepsen-lite --help

Exit codes: 0 all runs are valid, 1 one is invalid, 2 unknown.
TEXT
}

set -u
unset CDPATH
root=$(cd "$(dirname "$0")/.." && pwd) || exit 2

seed=1 out=jepsen-runs time="" tags=jepsen directory=$root flags=()
while [ $# -gt 0 ]; do
  case $1 in
    --seed | --out | --time)
      [ $# -ge 2 ] || { echo "$1 needs a value" >&2; exit 2; }
      case $1 in --seed) seed=$2 ;; --out) out=$2 ;; --time) time=$2 ;; esac
      shift 2 ;;
    -h | --help) usage; exit 0 ;;
    --exec | --exec=*) tags=jepsen,productlimits directory=$PWD; flags+=("$1"); shift ;;
    *) flags+=("$1"); shift ;;
  esac
done

programs=$(mktemp -d) || exit 2
trap 'rm -rf "$programs"' EXIT
( # The command of --exec must not inherit the settings of this build.
  cd "$root" || exit
  . scripts/lib/goflags.sh
  # The report needs the commit, even if GOFLAGS would omit it.
  go build -buildvcs=auto -o "$programs/jepsen-lite" ./jepsen-lite &&
    go build -buildvcs=auto -tags "$tags" -o "$programs/node" ./cmd/node
) || exit 2
cd "$directory" || exit 2

# The runs get signals themselves, heal, and end; the script ends after them.
trap 'interrupted=1' INT TERM HUP
interrupted="" worst=0
run() {
  [ -z "$interrupted" ] || { worst=2; return; }
  echo "=== jepsen-lite $*"
  "$programs/jepsen-lite" --binary "$programs/node" --out "$out" --seed "$seed" "$@" &
  local pid=$! code
  # A signal to the script interrupts wait. Pass it on to the run.
  while :; do
    wait "$pid"
    code=$?
    kill -0 "$pid" 2>/dev/null || break
    kill -TERM "$pid"
  done
  [ $code -ne 1 ] || worst=1
  [ $code -eq 0 ] || [ $worst -ne 0 ] || worst=2
}

every=--every-kind
if [ ${#flags[@]} -gt 0 ]; then
  run ${time:+--time "$time"} "${flags[@]}"
  exit "$worst"
elif [ -n "$time" ]; then
  case $time in [0-9]s | [0-9][0-9]s | 1[0-7][0-9]s | 1m | 2m) every="" ;; esac
  run --time "$time" ${every:+"$every"}
else
  run --time 6m --full-rate 30s "$every"
  run --time 90s --nodes 5 --tls --together 0.4 "$every" --nemesis partition-majorities-ring,partition-bridge,partition-halves,partition-leader,kill-minority,kill-majority,pause-minority,pause-majority,power-cut-one,power-cut-all,loss,member-replace
  run --time 90s --archive-directory "$every" --nemesis archive-corrupt,archive-delete,archive-unmount,archive-claim,kill-all,restore-archive
  run --time 40s --workload redis --clients 4 --rate 400 --nemesis kill-leader,partition-leader,pause-leader
  run --time 30s --together 0.7 --nemesis surge,kill-leader,partition-leader,pause-leader
  run --time 30s --together 0.7 --audience --workload watch --nemesis skip-watchers,kill-leader,partition-leader,pause-leader
  run --time 60s --nodes 5 --peers --tls "$every" --nemesis volumes-lost,scale,kill-minority
  run --time 80s --node-flags "--log-store boltdb --storage-timeout 2s" --history=false "$every" --nemesis power-cut-one,power-cut-leader,power-cut-all,disk-error,disk-hang,disk-full,kill-all,kill-one,rolling-restart
fi
case $worst in
  0) echo "all runs are valid; their folders are in $out" ;;
  *) echo "not all runs are valid; their folders are in $out" ;;
esac
exit "$worst"
