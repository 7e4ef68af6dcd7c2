# Helpers for tests that follow a procedure step by step. A test sets the variable "work" to a
# directory for its files, and defines the function print_logs.
# shellcheck shell=bash disable=SC2154

step() { echo "  $*"; }

fail() {
  echo "FAIL: $*" >&2
  cat "$work/out" >&2
  print_logs >&2 || true
  exit 1
}

# quietly runs a command and shows its output only if it fails.
quietly() { "$@" >"$work/out" 2>&1 || fail "$*"; }

# printed checks what the last command printed.
printed() { # patterns
  local pattern
  for pattern in "$@"; do grep -q -- "$pattern" "$work/out" || fail "it did not print $pattern"; done
}

await() { # $1: what, then a command
  local deadline=$((SECONDS + 180))
  while [ $SECONDS -lt $deadline ]; do
    "${@:2}" >"$work/out" 2>&1 && return
    sleep 0.1
  done
  fail "waited three minutes for: $1"
}
