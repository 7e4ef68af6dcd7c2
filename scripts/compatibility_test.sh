#!/usr/bin/env bash
# Checks that this checkout offers what the manual of the newest release shows: see
# internal/testkit/compatibility. It needs Go, Node.js, git's full history, and newest-python of
# scripts/install-tools.sh.
# Arguments go to go test: scripts/compatibility_test.sh -run TestTally

set -euo pipefail
unset CDPATH
cd "$(dirname "$0")/.."
. scripts/lib/tools.sh

release=$(scripts/releases.sh | tail -n 1)
go test -tags compatibility -count 1 -timeout 30m ./internal/testkit/compatibility "$@" -args "$release"
