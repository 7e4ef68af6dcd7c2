#!/usr/bin/env bash
# Prints a directory with the source of each release, for the checks that compare with releases. The
# exit code is 200 if the history is incomplete, as in a shallow clone, or if there is none.

set -euo pipefail
unset CDPATH
cd "$(dirname "$0")/.."

# Add a line for each release. Never remove one.
releases=(
  0.9.0-b2a22451852c82a8725645532a12d5234cf7c1c2
  0.10.0-06cb3cc6ef7018737a99174104d70f13d8409f77
  0.11.0-11e2d74144dc90c962c5b7235395738532ce46bf
)

# Only the message tells a tree without git from a repository that git refuses or cannot read.
if ! shallow=$(LC_ALL=C git rev-parse --is-shallow-repository 2>&1); then
  echo "$shallow" >&2
  if [ ! -e .git ] && [[ $shallow == *"not a git repository (or any"* ]]; then exit 200; fi
  exit 1
fi

# The directories stay, because Go's build cache finds a package only under the same path.
cache=${XDG_CACHE_HOME:-~/.cache}/tally/releases
mkdir -p "$cache"
work=$(mktemp -d "$cache/.XXXXXX")
trap 'rm -rf "$work"' EXIT

for release in "${releases[@]}"; do
  commit=${release##*-}
  # With --quiet, the exit code is 1 for a missing commit, and 128 for errors.
  git rev-parse --quiet --verify "$commit^{commit}" >/dev/null || {
    [ $? = 1 ] || exit 1
    # A copy of the sources in another repository lacks even the first release.
    if [[ $shallow == *true || $release == "${releases[0]}" ]]; then
      echo "the history lacks the release $release; run git fetch --unshallow" >&2
      exit 200
    fi
    echo "the full history lacks the release $release; fetch it, or correct the line in $0" >&2
    exit 1
  }
  if [ ! -d "$cache/$release" ]; then
    scripts/sources.sh "$commit" "$work/$release"
    mv "$work/$release" "$cache" || [ -d "$cache/$release" ] # another run may have been faster
  fi
  echo "$cache/$release"
done
