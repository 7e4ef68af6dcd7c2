#!/usr/bin/env bash
# Prints a directory with the source of each release that wrote a new format, and lastly that of the
# newest release, for the checks that compare with releases.

set -euo pipefail
unset CDPATH
cd "$(dirname "$0")/.."

# Add each release at the end. Remove the line before it, unless that release wrote a new format.
releases=(
  0.9.0-b2a22451852c82a8725645532a12d5234cf7c1c2
  0.10.0-06cb3cc6ef7018737a99174104d70f13d8409f77
  0.11.0-11e2d74144dc90c962c5b7235395738532ce46bf
  0.12.0-41b81a88daa39457b22b90778fcd9228782d816d
  0.13.0-4a324ed746fa89229893870f55f530220513f081
  0.14.0-accc23773a4825f0b06c37f6f36517f2d8148ff4
  0.22.0-aeb5fd76aa7bfd715fca0c2b8c474547ffb861b9
  0.23.0-099679a02d38aec0533710b97ca71c2ddd198ee4
  0.24.0-35e7b00b558e7f9370ebfa6bb2542dc0eacd6cc1
  0.25.0-a47ae93d8169b58d53adec519025c80b52e300f4
)

# The directories stay, because Go's build cache finds a package only under the same path.
cache=${XDG_CACHE_HOME:-~/.cache}/tally/releases
mkdir -p "$cache"
work=$(mktemp -d "$cache/.XXXXXX")
trap 'rm -rf "$work"' EXIT

for release in "${releases[@]}"; do
  commit=${release##*-}
  git cat-file -e "$commit^{commit}" || { echo "the history lacks the release $release; run git fetch --unshallow" >&2; exit 1; }
  if [ ! -d "$cache/$release" ]; then
    scripts/sources.sh "$commit" "$work/$release"
    mv "$work/$release" "$cache" || [ -d "$cache/$release" ] # another run may have been faster
  fi
  echo "$cache/$release"
done
