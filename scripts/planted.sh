#!/usr/bin/env bash
# Checks that jepsen-lite finds known bugs: the patches in jepsen-lite/planted.
#
#   scripts/planted.sh             all bugs, and a run without any, which must be valid
#   scripts/planted.sh NAME...     some of them; "none" is the run without a bug
#
# It prints a line for each bug: the checks that found it, and after how many seconds. Some
# bugs show only by chance, so they are tried with other seeds for up to 5 minutes. The exit
# code is 1 if the check that the patch names does not find the bug. Without root, some faults
# are impossible. Bugs that need them, or a missing program, are skipped and listed. If a patch
# names a fault of the simulation, the simulation must find the bug too.

set -u
unset CDPATH
cd "$(dirname "$0")/.." || exit 2
. scripts/lib/goflags.sh

patches=jepsen-lite/planted
longest=300 # seconds after which a bug counts as not found
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-planted.XXXXXX") || exit 2
keep="" running=""

# finish lets the current run heal its faults.
finish() { # $1: exit code
  trap - EXIT INT TERM HUP
  if [[ -n $running ]]; then
    kill -TERM "$running" 2>/dev/null
    wait "$running"
  fi
  [[ -n $keep ]] || rm -rf "$work"
  exit "$1"
}
trap 'finish 130' INT TERM HUP
trap 'finish $?' EXIT

# build builds the nodes with a bug, and jepsen-lite, which contains the Go client.
build() { # $1: name, or none
  local overlay=""
  if [[ $1 != none ]]; then
    overlay=$work/$1/overlay.json
    go run ./jepsen-lite/planted "$patches/$1.patch" "$work/$1" || return
  fi
  go build -buildvcs=auto -tags jepsen -overlay "$overlay" -o "$work/node" ./cmd/node &&
    go build -buildvcs=auto -overlay "$overlay" -o "$work/jepsen-lite" ./jepsen-lite
}

# header prints a line of the patch's header.
header() { # $1: name, $2: key
  sed -n "s/^$2: //p" "$patches/$1.patch"
}

# run makes one run. Its code is that of jepsen-lite: 0 valid, 1 invalid, 2 unknown.
run() { # $1: file for the output, then flags
  "$work/jepsen-lite" --binary "$work/node" --out "$work/runs" "${@:2}" >"$1" 2>&1 &
  running=$!
  wait "$running"
  local code=$?
  running=""
  return $code
}

row() { printf '| %-23s | %-50s | %7s |\n' "$@"; }

# run_without_bug makes a run without a bug, which must be valid.
run_without_bug() {
  local begin=$SECONDS code
  run "$work/none.log" --time 20s --nemesis kill-leader,partition-leader --interval 3s
  code=$?
  row none "$(grep '^verdict: ' "$work/none.log")" "$((SECONDS - begin)) s"
  return $code
}

# find_bug makes runs with a bug until the right check finds it.
find_bug() { # $1: name
  local begin=$SECONDS seed=0 log found flags program
  for program in $(header "$1" Needs); do
    command -v "$program" >/dev/null && continue
    row "$1" "skipped: $program is missing" ""
    return 0
  done
  read -ra flags < <(header "$1" Run) || return 0 # only the simulation has its fault
  while ((SECONDS - begin < longest)); do
    seed=$((seed + 1)) log=$work/$1.$seed.log
    run "$log" --seed "$seed" --patched "$work/$1" "${flags[@]}"
    # The lines before the verdict have a check, which can be two words, and its outcome.
    found=$(sed -nE '/^verdict:/q; s/^([a-z]+( [a-z]+)?) +invalid .*/\1/p' "$log" | paste -sd, | sed 's/,/, /g')
    if [[ ", $found, " == *", $(header "$1" "Found by"), "* ]]; then
      row "$1" "$found" "$((SECONDS - begin)) s"
      return 0
    fi
    if grep -q '^skipped: ' "$log"; then
      row "$1" "skipped: its fault is impossible here" ""
      return 0
    fi
  done
  row "$1" "NOT FOUND in $seed runs" "$((SECONDS - begin)) s"
  return 1
}

# simulate_bug simulates clusters with a bug and the fault that its patch names, if it names one.
simulate_bug() { # $1: name
  local begin=$SECONDS log=$work/$1.sim.log fault check
  fault=$(header "$1" Simulate) check=$(header "$1" "Found by")
  if [[ -z $fault ]]; then
    [[ -n $(header "$1" Run) ]] # otherwise nothing has looked for the bug
    return
  fi
  go test -tags jepsen -vet=off -overlay "$work/$1/overlay.json" ./jepsen-lite/internal/sim -count 1 \
    -run '^TestSimulation$' -sim.only "$fault" -sim.seeds 2 -sim.out "$work" >"$log" 2>&1
  if grep -q "^ *$check is invalid" "$log"; then
    row "$1" "$check, in simulation" "$((SECONDS - begin)) s"
    return 0
  fi
  row "$1" "NOT FOUND in simulation" "$((SECONDS - begin)) s"
  return 1
}

names=("$@")
if (($# == 0)); then
  names=(none)
  for patch in "$patches"/*.patch; do
    names+=("$(basename "$patch" .patch)")
  done
fi

row bug "found by" after
echo "|---|---|---|"
missed=()
for name in "${names[@]}"; do
  build "$name" || exit 2
  if [[ $name == none ]]; then run_without_bug; else find_bug "$name" && simulate_bug "$name"; fi || missed+=("$name")
  ((${#missed[@]} > 0)) || rm -rf "$work/runs"
done

if ((${#missed[@]} > 0)); then
  keep=yes
  echo "failed: ${missed[*]}; the runs are in $work" >&2
  exit 1
fi
