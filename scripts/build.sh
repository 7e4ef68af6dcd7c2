#!/usr/bin/env bash
# Builds bin/tally, a static binary that runs on any Linux without libraries.
# GOOS and GOARCH choose another system: GOOS=darwin GOARCH=arm64 scripts/build.sh

set -eu
unset CDPATH
cd "$(dirname "$0")/.."
command -v go >/dev/null || { echo "Go is needed: https://go.dev/dl" >&2; exit 1; }
. scripts/lib/goflags.sh
go build -o bin/tally ./cmd/tally
echo "built $PWD/bin/tally"
