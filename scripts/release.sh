#!/usr/bin/env bash
# Makes the packages of a release from this commit:
#
#   scripts/release.sh 0.26.0 [DIRECTORY [PLATFORM...]]
#
# They go to dist/, or to DIRECTORY: archives for Linux and macOS, .deb, .rpm, an OCI image, the Helm
# chart, the clients for JavaScript and Python, and their SHA-256 sums. It needs a git clone, Go and npm.
# The same commit and the same versions of these make the same bytes. No network is needed if their
# caches have the libraries.
# Platforms such as linux-amd64 limit what is built.
#
# A pre-release, such as 0.12.0-rc.1, may contain uncommitted changes.

set -eu
unset CDPATH
export LC_ALL=C
platforms=("${@:3}")
[ $# -gt 2 ] || platforms=(linux-amd64 linux-arm64 darwin-amd64 darwin-arm64)
result=${2:-$(dirname "$0")/../dist}
fail() { echo "$*" >&2; exit 1; }

version=${1:-}
version=${version#v}
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]] || fail "usage: scripts/release.sh VERSION [DIRECTORY [PLATFORM...]], with a version such as 0.12.0 and platforms such as linux-amd64"
command -v npm >/dev/null || fail "npm is missing, which packs the JavaScript client"
[ ! -e "$result" ] || [ -z "$(ls -A "$result")" ] || fail "$result is not empty; delete it first"
mkdir -p "$result"
result=$(cd "$result" && pwd -P)
cd "$(dirname "$0")/.."
[ -n "${SOURCE_DATE_EPOCH:-}" ] || git rev-parse HEAD >/dev/null 2>&1 ||
  fail "a release is made from a commit, so it needs git and a clone of the repository, not an archive of the sources"
[[ $version = *-* ]] || [ -z "$(git status --porcelain)" ] || fail "commit your changes first; a release is made from a commit"

# Homebrew, Fedora and Debian keep Go's license outside GOROOT.
goroot=$(cd "$(go env GOROOT)" && pwd -P)
for go_license in "$goroot"/{.,..}/LICENSE /usr/share/licenses/go{,lang}/LICENSE /usr/share/doc/golang-*-go/copyright; do
  [ ! -f "$go_license" ] || break
done
[ -f "$go_license" ] || fail "the packages must include Go's LICENSE, which $goroot lacks; install Go from https://go.dev/dl"

SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH CGO_ENABLED=0 GOFLAGS=
files=$(mktemp -d "${TMPDIR:-/tmp}/tally-release.XXXXXX")
trap 'rm -rf "$files"' EXIT

build() { # $1: platform, $2: file
  echo "building for $1"
  GOOS=${1%-*} GOARCH=${1#*-} go build -trimpath -buildvcs=false \
    -ldflags "-s -w -X $(go list -m)/cmd/internal/process.release=v$version" -o "$2" ./cmd/tally
}
for platform in "${platforms[@]}"; do build "$platform" "$files/$platform/tally"; done

# A program for this machine writes the man pages, even if it is not packaged.
host=$(go env GOHOSTOS)-$(go env GOHOSTARCH)
tally=$files/$host/tally
[ -e "$tally" ] || build "$host" "$tally"
share=$files/share
mkdir -p "$share/man" "$share/completion"
cp README.md docs/tally.yaml "$share"
cp -RL deploy/helm/tally "$files/chart"
cp -R sdk/python "$files/python"
"$tally" man "$share/man"
gzip -9n "$share"/man/*
"$tally" completion bash >"$share/completion/tally.bash"
"$tally" completion zsh >"$share/completion/_tally"
"$tally" completion fish >"$share/completion/tally.fish"

# The licenses of the libraries require that their texts come with the binaries.
go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/tally | sort -u |
  while read -r module number directory; do
    for text in "$directory"/{LICENSE,COPYING,NOTICE}*; do
      [ ! -f "$text" ] || { printf '\n=== %s %s\n\n' "$module" "$number"; cat "$text"; }
    done
  done >"$share/third-party-licenses.txt"
{ printf '\n=== Go %s\n\n' "$(go env GOVERSION)"; cat "$go_license"; } >>"$share/third-party-licenses.txt"
{ printf '\n=== uPlot\n\n'; sed -e 1d -e '/^\*\/$/,$d' console/page/uplot.js; } >>"$share/third-party-licenses.txt"

# The package that npm installs from git, with the version of the release and the client's README.
mkdir -p "$files/client/sdk/js"
cp package.json sdk/js/README.md "$files/client"
cp -R sdk/js/{build.js,src,types} "$files/client/sdk/js"
(
  cd "$files/client"
  npm install --loglevel error --prefer-offline --no-audit --no-fund # also builds it
  npm pkg set "version=$version"
  npm pkg delete scripts devDependencies
  npm pack --loglevel error --pack-destination "$result"
)

go -C deploy/packages run . "$version" "$files" "$result" "${platforms[@]}"
ls -l "$result"
