#!/usr/bin/env bash
# Checks that this checkout offers everything that a release offers: see internal/compatibility. It
# needs Go and Node.js. Without the history, as in a shallow clone, the exit code is 200.

set -eu
unset CDPATH
cd "$(dirname "$0")/.."

list=$(scripts/releases.sh)
releases=()
while IFS= read -r release; do releases+=("$release"); done <<<"$list"
go test -tags compatibility -count 1 ./internal/compatibility -args "${releases[@]}"
