# Runs the checks of scripts/checks, in the foreground or the background, and reports their results.
# shellcheck shell=bash

# schedule executes a command that calls run, start and finish. It first only reads the names, so
# that a wrong name or a missing tool shows at once. Checks in the variable "optional" may lack tools.
# Unless the variable "show_output" is set, a check's output is printed only if the check fails.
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
  echo "=== running$planned"
  "$@"
  report
}

# list_checks prints the checks that a command would run, one on each line.
list_checks() { # a command, as for schedule
  local name planned="" planning=yes
  "$@"
  for name in $planned; do echo "$name"; done
}

all_checks() {
  local file
  for file in scripts/checks/*.sh; do printf '%s ' "$(basename "$file" .sh)"; done
}

# describe_checks prints each check with the first line of its file.
describe_checks() {
  local name
  for name in $(all_checks); do
    printf '%-19s %s\n' "$name" "$(sed -n '1s/^# //p' "scripts/checks/$name.sh")"
  done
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
  local name
  if [ -n "$planning" ]; then
    planned="$planned $*"
    return
  fi
  for name in "$@"; do
    [ -e "$TEST_WORK/$name.cannot" ] || run_and_record "$name"
  done
}

run_and_record() { # $1: name
  local begin=$SECONDS outcome="passed  " log=$TEST_WORK/$1.running
  if [ -n "${show_output:-}" ]; then
    execute "$1" || outcome="FAILED  "
  elif ! execute "$1" >"$log"; then
    outcome="FAILED  "
    printf '=== output of %s\n%s\n' "$1" "$(cat "$log")"
  fi
  rm -f "$log"
  echo "$outcome $1 ($((SECONDS - begin)) s)" | tee -a "$TEST_WORK/results"
}

execute() { # $1: name
  bash -euo pipefail -c '. scripts/lib/check.sh; . "$0"' "scripts/checks/$1.sh" 2>&1
}

# start runs checks in the background, in a process group of their own.
start() { # $1: a name for finish, $2: niceness, then names of checks
  if [ -n "$planning" ]; then
    run "${@:3}"
    return
  fi
  set -m
  (
    sh -c 'renice -n "$0" -p "$PPID"' "$2" >/dev/null
    run "${@:3}"
  ) &
  echo $! >"$TEST_WORK/$1.pid"
  set +m
}

# finish waits for checks in the background.
finish() { # $1: as for start
  [ -z "$planning" ] || return 0
  wait "$(cat "$TEST_WORK/$1.pid")" || echo "FAILED   the checks in the background were interrupted" >>"$TEST_WORK/results"
  rm "$TEST_WORK/$1.pid"
}

# report lists what did not pass. A check that fails can add some lines in $TEST_WORK/NAME.summary.
report() {
  local passed failed line outcome name again=""
  echo "=== after $SECONDS s"
  while IFS= read -r line; do
    read -r outcome name _ <<<"$line"
    [ "$outcome" = passed ] || echo "$line"
    if [ "$outcome" = FAILED ] && [ -f "scripts/checks/$name.sh" ]; then
      again="$again $name"
      [ ! -e "$TEST_WORK/$name.summary" ] || sed 's/^/  /' "$TEST_WORK/$name.summary"
    fi
  done <"$TEST_WORK/results"
  [ -z "$again" ] || echo "to run these again: ${TEST_SEED:+TEST_SEED=$TEST_SEED }scripts/test.sh$again"
  ! grep -q '^NOT RUN' "$TEST_WORK/results" || echo "scripts/install-tools.sh installs the tools, as root on Debian. For the tier long, add the argument long."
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
  for file in "$TEST_WORK"/*.running; do
    [ -e "$file" ] || continue
    echo "=== $(basename "$file" .running) was interrupted"
    tail -n 20 "$file"
  done >&2 # a signal can arrive while the standard output goes to one of these files
  rm -rf "$TEST_WORK"
}
