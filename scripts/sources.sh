#!/usr/bin/env bash
# Copies the sources of an earlier commit into a directory, so that they can be built:
#
#   scripts/sources.sh COMMIT DIRECTORY

set -euo pipefail
unset CDPATH
[ $# -eq 2 ] || { echo "usage: scripts/sources.sh COMMIT DIRECTORY" >&2; exit 2; }
checkout=$(cd "$(dirname "$0")/.." && pwd)

mkdir -p "$2"
git -C "$checkout" archive "$1" | tar -x -C "$2"

# Releases up to 0.11.0 require raft-wal v0.4.2, which not every module proxy serves. The copy gets
# the version of this checkout.
library=github.com/hashicorp/raft-wal
if grep -q "$library v0.4.2" "$2/go.mod"; then
  go -C "$2" mod edit -require "$(go -C "$checkout" list -m -f '{{.Path}}@{{.Version}}' $library)"
  sort -u -o "$2/go.sum" "$2/go.sum" "$checkout/go.sum"
fi
