#!/usr/bin/env bash
# Simulates clusters in virtual time, one seed after another, on one processor:
#
#   scripts/sim.sh [--time 3m] [--seed N] [--seeds N] [--out FOLDER]
#
# --time is the total wall time. --seed is the first seed, by default a random one. --seeds
# is the number of runs, by default as many as the time allows. Runs that are not valid are
# kept in a folder below --out, with the command that repeats them, and the exit code is 1.
# Idempotency keys are evicted early, as in the test build of jepsen-lite.

set -eu
unset CDPATH
cd "$(dirname "$0")/.."
. scripts/lib/goflags.sh

time=3m seed=$(date +%s)000 seeds=0 out=${TMPDIR:-/tmp}
while [ $# -gt 0 ]; do
  [ $# -gt 1 ] || { echo "$1 needs a value"; exit 2; }
  case $1 in
    --time) time=$2 ;;
    --seed) seed=$2 ;;
    --seeds) seeds=$2 ;;
    --out) out=$2 ;;
    *) sed -n '2,11s/^# \{0,1\}//p' "$0"; exit 2 ;;
  esac
  shift 2
done
mkdir -p "$out"
out=$(cd "$out" && pwd)

# Simulations are not parallel: time stands still while anything runs.
GOMAXPROCS=1 exec go test -tags jepsen ./jepsen-lite/internal/sim -v -count 1 -timeout 0 -run '^TestSimulation$' \
  -sim.time "$time" -sim.seed "$seed" -sim.seeds "$seeds" -sim.out "$out"
