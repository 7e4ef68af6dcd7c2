# Runs the checks of scripts/checks, in the foreground or the background, and reports their results.
# shellcheck shell=bash

# schedule executes a command that calls run, start and finish. It first only reads the names, so
# that a wrong name or a missing tool shows at once. Checks in the variable "optional" may lack tools.
schedule() { # a command
  local name planned="" planning=yes
  "$@"
  planning=""

  for name in $planned; do
    [ -f "scripts/checks/$name.sh" ] && continue
    echo "unknown check: $name; use all, long, or some of: $(all_checks)"
    exit 2
  done

  TEST_WORK=$(mktemp -d "${TMPDIR:-/tmp}/tally-test.XXXXXX") || exit 1
  export TEST_WORK
  trap clean EXIT
  trap 'exit 130' INT TERM HUP
  touch "$TEST_WORK/results"
  [ -z "${TEST_SEED:-}" ] || echo "to repeat a check: TEST_SEED=$TEST_SEED scripts/test.sh NAME" >>"$TEST_WORK/results"

  for name in $planned; do note_missing_tools "$name"; done
  cat "$TEST_WORK/results"
  "$@"
  report
}

all_checks() {
  local file
  for file in scripts/checks/*.sh; do printf '%s ' "$(basename "$file" .sh)"; done
}

# note_missing_tools records why a check cannot run, if it cannot.
note_missing_tools() { # $1: name
  local tool missing="" outcome="NOT RUN "
  for tool in $(tools_of "scripts/checks/$1.sh"); do
    have "$tool" || missing="$missing, $tool"
  done
  [ -n "$missing" ] || return 0
  case " ${optional:-} " in *" $1 "*) outcome="skipped " ;; esac
  echo "$outcome $1: it needs ${missing#, }" >>"$TEST_WORK/results"
  touch "$TEST_WORK/$1.cannot"
}

run() { # names
  local name begin outcome
  if [ -n "$planning" ]; then
    planned="$planned $*"
    return
  fi
  for name in "$@"; do
    [ ! -e "$TEST_WORK/$name.cannot" ] || continue
    echo "=== $name"
    begin=$SECONDS outcome="passed  "
    bash -euo pipefail -c '. scripts/lib/check.sh; . "$0"' "scripts/checks/$name.sh" 2>&1 || outcome="FAILED  "
    echo "$outcome $name ($((SECONDS - begin)) s)" >>"$TEST_WORK/results"
  done
}

# start runs checks in the background, in a process group of their own.
start() { # $1: a name for finish, $2: niceness, then names of checks
  if [ -n "$planning" ]; then
    run "${@:3}"
    return
  fi
  echo "=== in the background: ${*:3}"
  set -m
  (
    sh -c 'renice -n "$0" -p "$PPID"' "$2" >/dev/null
    run "${@:3}"
  ) >"$TEST_WORK/$1.log" 2>&1 &
  echo $! >"$TEST_WORK/$1.pid"
  set +m
}

# finish waits for checks in the background, and prints their output.
finish() { # $1: as for start
  [ -z "$planning" ] || return 0
  wait "$(cat "$TEST_WORK/$1.pid")" || echo "FAILED   the checks in the background were interrupted" >>"$TEST_WORK/results"
  rm "$TEST_WORK/$1.pid"
  cat "$TEST_WORK/$1.log"
}

report() {
  local passed failed
  echo "=== after $SECONDS s"
  cat "$TEST_WORK/results"
  ! grep -q '^NOT RUN' "$TEST_WORK/results" || echo "scripts/install-tools.sh installs the tools, as root on Debian."
  passed=$(grep -c '^passed' "$TEST_WORK/results")
  failed=$(grep -cE '^(FAILED|NOT RUN)' "$TEST_WORK/results")
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ]
}

clean() {
  local file
  for file in "$TEST_WORK"/*.pid; do
    [ ! -e "$file" ] || kill -- "-$(cat "$file")" 2>/dev/null
  done
  rm -rf "$TEST_WORK"
}
