#!/usr/bin/env bash
# Tests this checkout. It needs bash and Go.
#
#   scripts/test.sh           the checks to run before each commit, in about five minutes
#   scripts/test.sh all       everything: also the race detector, lint, fuzzing, simulation
#                             and real faults, in about 40 minutes
#   scripts/test.sh NAME...   some checks: scripts/test.sh format unit
#
# A check whose tools are missing is skipped and listed at the end. If the variable CI
# is set, missing system packages are installed, and a skipped check is a failure.

set -u
unset CDPATH
cd "$(dirname "$0")/.." || exit 1
exec </dev/null
# Nodes that tests start would read these as settings.
unset "${!TALLY_@}"

linter=github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0

usual="format vet unit cluster sdk_js"
more="modules darwin lint shell builds race upgrade packages fuzz simulation faults"
all="${usual/unit /} $more" # race runs the unit tests

# --- The checks ------------------------------------------------------------------

check_format() {
  local files
  files=$(gofmt -l .) || return 1
  [ -z "$files" ] || { echo "run gofmt -w on:"; echo "$files"; return 1; }
}

check_vet() { go vet ./...; }

check_unit() {
  have_for_go_tests
  go test -p 4 -timeout 20m ./... # many tests wait for timers, so four packages fit two cores
}

# Starts, kills and restarts three processes, with the commands that a new user would run.
check_cluster() {
  have curl curl || skip "the test of the printed commands needs curl"
  scripts/cluster_test.sh
}

check_sdk_js() {
  { have node nodejs && have npm npm; } || skip "Node.js and npm are missing" || return
  node -e 'process.exit(process.versions.node.split(".")[0] >= 20 ? 0 : 1)' || skip "Node.js is older than 20" || return
  have chromium chromium || skip "the tests in a browser need Chromium"
  (cd sdk/js && npm ci --no-audit --no-fund && npm test)
}

check_modules() { go mod verify && go mod tidy -diff && go -C deploy/packages mod tidy -diff; }

# People also run clusters on macOS.
check_darwin() { GOOS=darwin GOARCH=arm64 go vet ./...; }

check_lint() { go run "$linter" run ./...; }

check_shell() {
  have shellcheck shellcheck || skip "shellcheck is missing" || return
  shellcheck scripts/*.sh .ci/run
}

# The build that jepsen-lite tests, with hooks for faults.
check_builds() {
  go vet -tags jepsen ./cmd/node ./fsm ./cluster &&
    go test -tags jepsen -run '^Test(ForgottenRequestsAreNotExecutedAgain|EvictionScheduleNoticesLogOrder)$' ./cluster
}

# The unit tests with the race detector.
check_race() {
  # Go sets CGO_ENABLED to 0 if there is no C compiler.
  { have gcc gcc libc6-dev && [ "$(go env CGO_ENABLED)" = 1 ]; } || skip "a C compiler is missing" || return
  have_for_go_tests
  go test -race -timeout 30m ./... &&
    go test -run '^Test(MovedNodesAreFound|CopyThatStartsFirstIsTheMember)$' ./cluster # skipped above, for a harmless race of the Raft library
}

# Upgrades a cluster from an earlier commit. A shallow clone has none. This does not fail CI,
# because no package could help.
check_upgrade() {
  local code=0
  scripts/upgrade_test.sh || code=$?
  [ $code -ne 200 ] || results+="skipped  upgrade: the history has no commit with a lower cluster level"$'\n'
  return $code
}

# Installs the packages on machines of their own.
check_packages() {
  [ "$(id -u)" = 0 ] && command -v dpkg >/dev/null || skip "only root on Debian can test packages" || return
  { have rpm rpm && have systemctl systemd && have ip iproute2 && have pgrep procps && have curl curl && have python3 python3; } ||
    skip "rpm, systemd, iproute2, procps, curl or Python is missing" || return
  { have openssl openssl && have restic restic; } || skip "openssl or restic is missing" || return
  go -C deploy/packages vet . && scripts/package_test.sh
}

check_fuzz() {
  local file target failed=0
  while IFS=: read -r file target; do
    fuzz "$target" "./$(dirname "$file")" || failed=1
  done < <(git grep --untracked -oE '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | sed 's/:func /:/')
  return $failed
}

# fuzz runs one target for 3 seconds. Before Go 1.27 the end of that time can be reported
# as a failure without a failing input (golang/go#75804). Only then is it run again.
fuzz() { # $1: target, $2: package
  local output
  for _ in 1 2 3; do
    output=$(go test -run '^$' -fuzz "^$1\$" -fuzztime 3s "$2" 2>&1) && { echo "$1: $(tail -n 1 <<<"$output")"; return; }
    case $output in
      *"Failing input"*) break ;;
      *"    context deadline exceeded"*) ;;
      *) break ;;
    esac
  done
  echo "$output"
  return 1
}

check_simulation() { scripts/sim.sh --time 3m; }

# Real faults on a real cluster, four times for 30 seconds.
check_faults() {
  [ "$(uname)" = Linux ] || skip "real faults need Linux" || return
  local run
  for run in 1 2 3 4; do
    faults "$(date +%Y%m%d)${run}0" || return
  done
}

# faults makes one run. Its exit code is 2 if the run shows nothing, because a fault had no
# effect or a busy machine answered too few requests. Then another seed is tried.
faults() { # $1: seed
  local seed code
  for seed in "$1" $(($1 + 1)) $(($1 + 2)); do
    scripts/jepsen-lite.sh --time 30s --seed "$seed"
    code=$?
    [ $code -eq 2 ] || break
  done
  return $code
}

# --- Helpers ---------------------------------------------------------------------

skipped=""

# skip records that a check, or a part of it, is left out. Its exit code ends a check that
# calls it with "|| return".
skip() { # $1: reason
  skipped+="skipped  $name: $1"$'\n'
  return 200
}

# have reports whether a command exists. In CI it installs Debian packages that provide it.
have() { # $1: command, then packages
  command -v "$1" >/dev/null && return
  [ -n "${CI:-}" ] && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || return
  export DEBIAN_FRONTEND=noninteractive
  { apt-get install -y -qq "${@:2}" || { apt-get update -qq && apt-get install -y -qq "${@:2}"; }; } >/dev/null 2>&1
  command -v "$1" >/dev/null
}

# have_for_go_tests reports the tests that "go test" skips because a program is missing.
have_for_go_tests() {
  [ "$(uname)" != Linux ] || have strace strace || skip "the test that counts syncs needs strace"
  have python3 python3 || skip "the example quota.py needs Python"
  have node nodejs || skip "the example live.html needs Node.js"
  have redis-cli redis-tools || skip "a part of the test of Redis clients needs redis-cli"
  have promtool prometheus || skip "the tests of the alert rules need promtool"
}

# --- Running them ----------------------------------------------------------------

command -v go >/dev/null || { echo "Go is missing: see https://go.dev/dl"; exit 1; }

names=("$@")
# shellcheck disable=SC2206 # names are words
case $# in
  0) names=($usual) ;;
  1) [ "$1" != all ] || names=($all) ;;
esac
for name in "${names[@]}"; do
  case " $usual $more " in
    *" $name "*) ;;
    *) echo "unknown check: $name; use all, or some of: $usual $more"; exit 2 ;;
  esac
done

number=0 failed=0 results=""
for name in "${names[@]}"; do
  number=$((number + 1))
  echo "=== $name ($number of ${#names[@]})"
  begin=$SECONDS
  "check_$name" 2>&1
  code=$?
  case $code in
    0) results+="passed   $name ($((SECONDS - begin)) s)"$'\n' ;;
    200) ;;
    *) results+="FAILED   $name ($((SECONDS - begin)) s)"$'\n' failed=1 ;;
  esac
done

echo "==="
printf '%s' "$results$skipped"
[ $# -gt 0 ] || echo "skipped  $more (scripts/test.sh all runs them)"
[ -z "${CI:-}" ] || [ -z "$skipped" ] || { echo "In CI nothing may be skipped."; exit 1; }
[ $failed -eq 0 ]
