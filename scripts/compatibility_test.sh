#!/usr/bin/env bash
# Checks that this checkout offers everything that a release offers: see internal/compatibility. It
# needs Go, Node.js, npm, git's full history, and newest-python of scripts/install-tools.sh.
# Arguments go to go test: scripts/compatibility_test.sh -run TestTally
# With -short, only the newest release is compiled, and programs run only on the checkout.

set -eu
unset CDPATH
cd "$(dirname "$0")/.."
. scripts/lib/tools.sh

list=$(scripts/releases.sh)
releases=()
while IFS= read -r release; do releases+=("$release"); done <<<"$list"

# The compiler gets a directory of its own, because the check sdk_js may be replacing node_modules.
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-compatibility.XXXXXX")
trap 'rm -rf "$work"' EXIT
version=$(node -p 'require("./sdk/js/package-lock.json").packages["node_modules/typescript"].version')
npm install --prefix "$work" --loglevel error --prefer-offline --no-audit --no-fund "typescript@$version"

go test -tags compatibility -count 1 -timeout 30m ./internal/compatibility "$@" -args -tsc "$work/node_modules/.bin/tsc" "${releases[@]}"
