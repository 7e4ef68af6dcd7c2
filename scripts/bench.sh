#!/usr/bin/env bash
# Measures clusters on this machine: scripts/bench.sh --help

set -eu
unset CDPATH
cd "$(dirname "$0")/.."
. scripts/lib/goflags.sh
go build -o bin/bench ./bench
exec bin/bench "$@"
