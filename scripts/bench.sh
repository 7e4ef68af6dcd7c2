#!/usr/bin/env bash
# Measures clusters on this machine: scripts/bench.sh --help

set -eu
unset CDPATH
cd "$(dirname "$0")/.."
. scripts/lib/goflags.sh
if [[ ${1-} == clients || ${1-} == large ]]; then # a module of its own
  go -C bench/clients build -o ../../bin/bench-clients .
  exec bin/bench-clients "$@"
fi
go build -o bin/bench ./bench
exec bin/bench "$@"
