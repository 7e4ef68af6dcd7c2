#!/usr/bin/env bash
# Upgrades running clusters of the newest release to this checkout, and opens the data of each
# released format: see internal/testkit/upgrade. It needs git's full history.
# Arguments go to go test: scripts/upgrade_test.sh -run TestData
# With -short, only the data directories and backups of the older releases are opened.

set -eu
unset CDPATH
cd "$(dirname "$0")/.."

list=$(scripts/releases.sh)
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-upgrade.XXXXXX")
trap 'rm -rf "$work"' EXIT

releases=()
while IFS= read -r release; do
  releases+=("$work/$(basename "$release")")
  go -C "$release" build -buildvcs=false -o "$work/$(basename "$release")" ./cmd/tally
done <<<"$list"
go build -o "$work/checkout" ./cmd/tally

# A level can rise only if a build knows a higher one than the release. This build always does.
sed 's/^const HighestLevel Level = /&1 + /' fsm/level.go >"$work/level.go"
echo "{\"Replace\": {\"fsm/level.go\": \"$work/level.go\"}}" >"$work/overlay.json"
go build -overlay "$work/overlay.json" -o "$work/next-level" ./cmd/tally

# The JavaScript client of the checkout, with a node of the newest release.
node sdk/js/test/release.js "${releases[${#releases[@]} - 1]}"

# The tests often wait for nodes, so three of them fit two cores.
go test -tags upgrade -count 1 -timeout 30m -parallel 3 -v ./internal/testkit/upgrade "$@" \
  -args -checkout "$work/checkout" -next-level "$work/next-level" "${releases[@]}"
