#!/usr/bin/env bash
# Installs the program and the clients outside the checkout, as the manual says, and counts with each.
#
#   scripts/install_test.sh [DIRECTORY [STEP...]]
#
# DIRECTORY gets a release for this machine, unless it has one. The git URL leads to a local copy of
# this checkout. Only the libraries and the generators of clients come from registries.

set -eu
unset CDPATH "${!TALLY_@}"
checkout=$(cd "$(dirname "$0")/.." && pwd)
# shellcheck source=scripts/lib/manual.sh
. "$checkout/scripts/lib/manual.sh"
# shellcheck source=scripts/lib/tools.sh
. "$checkout/scripts/lib/tools.sh"
version=0.9.0-test.1
repository=git.example.org/team/tally.git # as in the manual

step_npm_from_release() {
  npm_install "$release/tally-sdk-$version.tgz"
  [ "$(node -p 'require("./node_modules/tally-sdk/package.json").version')" = $version ] || fail "the package has another version"
}

step_npm_from_git() { npm_install "git+file://$work/tally"; }

npm_install() { # $1: what
  echo '{}' >package.json
  npm install --silent "$1"
  counts node --input-type=module --eval "import { connect } from 'tally-sdk'
    console.log((await connect('$url').increase('room', 'likes')).value)"
  counts node --eval "require('tally-sdk').connect('$url').increase('room', 'likes').then(({ value }) => console.log(value))"
  ls node_modules/tally-sdk/dist/tally.{js,d.mts,react.mjs,react.d.mts} node_modules/tally-sdk/dist/miniprogram.{js,mjs} >/dev/null
  cmp "$checkout/sdk/js/README.md" node_modules/tally-sdk/README.md
}

step_pip_from_release() {
  pip_install release "$release"/tally_sdk-*-py3-none-any.whl
  [ -d release/tally_sdk-0.9.0.dev0+test.1.dist-info ] || fail "the package has another version"
  pip_install_asyncio release-asyncio "$(echo "$release"/tally_sdk-*-py3-none-any.whl)[asyncio]"
}

# The wheel of a release is not made by the build backend, so this step also compares the two.
step_pip_from_git() {
  pip_install git "git+file://$work/tally#subdirectory=sdk/python"
  pip_install_asyncio git-asyncio "tally-sdk[asyncio] @ git+file://$work/tally#subdirectory=sdk/python"
  step_pip_from_release
  diff -r {git,release}/tally_sdk
  diff <(python_metadata git) <(python_metadata release)
}

# newest-python has the build backend and urllib3, so pip needs no registry. It lacks aiohttp.
pip_install() { # $1: folder, $2: what
  newest-python -m pip install --quiet --root-user-action ignore --no-cache-dir --no-index --no-build-isolation \
    --no-deps --no-compile --target "$1" "$2"
  PYTHONPATH=$1 counts newest-python -B -c "import tally_sdk; print(tally_sdk.Client('$url').increase('room', 'likes'))"
  ls "$1/tally_sdk/py.typed" >/dev/null
}

# The new environment sees the libraries of asyncio-python, so pip can resolve the extra without a registry.
pip_install_asyncio() { # $1: folder, $2: what
  "$(readlink -f "$(command -v asyncio-python)")" -m venv --system-site-packages --without-pip "$1"
  "$1/bin/python" -m pip install --no-cache-dir --no-index --no-build-isolation --no-compile "$2" >pip.log 2>&1 ||
    fail "$(cat pip.log)"
  grep -q 'already satisfied: aiohttp' pip.log || fail "the extra does not ask for aiohttp: $(cat pip.log)"
  counts "$1/bin/python" -B -c "import asyncio, tally_sdk
async def main():
    async with tally_sdk.AsyncClient('$url') as tally:
        print(await tally.increase('room', 'likes'))
asyncio.run(main())"
}

python_metadata() { grep -vE '^(Metadata-)?Version: |^Import-Name: |^$' "$1"/*.dist-info/METADATA | sort; }

step_go_from_git() {
  local commit
  commit=$(git -C "$work/tally" rev-parse --short=12 HEAD)
  # The libraries come from the usual module cache, which this copy of Tally must not fill.
  go -C "$checkout" mod download
  GOPROXY=file://$(go env GOMODCACHE)/cache/download
  export GOPROXY GOMODCACHE=$work/modules GONOSUMDB='*' GOPRIVATE=${repository%%/*} GOBIN=$PWD/bin
  export GIT_ALLOW_PROTOCOL=file:https GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$work/.insteadOf GIT_CONFIG_VALUE_0=https://${repository%/*}/

  TMPDIR=$PWD documented install-from-git
  bin/tally version | grep -q "^tally v0.0.0-[0-9]*-$commit$" || fail "$(bin/tally version)"
  counts bin/tally -e "$url" increase room likes

  go mod init hello 2>/dev/null
  cat >main.go <<END
package main

import (
	"context"
	"fmt"

	"tally/client"
)

func main() {
	c, err := client.New([]string{"$url"})
	if err != nil {
		panic(err)
	}
	value, err := c.Counter("room", "likes").Add(context.Background(), 1)
	if err != nil {
		panic(err)
	}
	fmt.Println(value)
}
END
  documented install-go-client
  counts go run .
}

step_generated_go() {
  cp "$checkout"/docs/testdata/generated/{go.*,main.go} .
  curl -fsS -o openapi.yaml "$url/openapi.yaml"
  mkdir api
  go tool oapi-codegen -generate types,client -package api -o api/api.go openapi.yaml
  counts go run . "$url"
}

step_generated_typescript() {
  cp "$checkout"/docs/testdata/generated/{package*.json,count.ts} .
  npm ci --silent
  npx openapi-typescript "$url/openapi.yaml" --output api.d.ts >/dev/null
  npx tsc --strict --skipLibCheck --module nodenext --target es2022 count.ts
  counts node count.js "$url"
}

# documented runs a block of the manual.
documented() { # $1: name of the block
  local commands
  commands=$(block "$1") || fail "cannot read the manual"
  bash -euc "$commands" >out 2>&1 || fail "$commands: $(cat out)"
}

# counts checks that a command increases the counter by 1, and prints the new value.
counts() {
  local before printed
  before=$("$tally" -e "$url" increase room likes)
  printed=$("$@")
  [ "$printed" = $((before + 1)) ] || fail "$1 printed $printed after $before"
}

fail() { echo "FAIL: $*" >&2; exit 1; }

work=$(mktemp -d "${TMPDIR:-/tmp}/tally-install-test.XXXXXX")
trap '[ -z "${node:-}" ] || { kill "$node"; wait; }; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP
release=${1:-$work/release}
steps=("${@:2}")
[ $# -gt 1 ] || steps=(npm_from_release npm_from_git pip_from_git go_from_git generated_go generated_typescript)
# With the flags of a release, the libraries are not compiled again.
export CGO_ENABLED=0 GOFLAGS="-trimpath -modcacherw -ldflags=-w" npm_config_{audit,fund}=false npm_config_prefer_offline=true

[ -e "$release/SHA256SUMS" ] || "$checkout/scripts/release.sh" $version "$release" "$(go env GOHOSTOS)-$(go env GOHOSTARCH)" >/dev/null
release=$(cd "$release" && pwd)
mkdir "$work/tally" "$work/archive"
(cd "$checkout" && git ls-files -z --cached --others --exclude-standard | tar -c --null -T -) | tar -x -C "$work/tally"
git -C "$work/tally" init --quiet --initial-branch main
git -C "$work/tally" add .
git -C "$work/tally" -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false commit --quiet --message test

echo "  archive"
tar -xzf "$release"/tally_*.tar.gz --strip-components 1 -C "$work/archive"
cmp "$checkout/README.md" "$work/archive/README.md"
tally=$work/archive/tally
"$tally" serve --data-dir "$work/data" --http-addr 127.0.0.1:0 --peer-addr 127.0.0.1:0 >"$work/log" 2>&1 &
node=$!
until url=$(grep -o 'curl .*http://127.0.0.1:[0-9]*' "$work/log" | grep -m 1 -o 'http://127.0.0.1:[0-9]*'); do
  { kill -0 $node && [ $SECONDS -lt 1800 ]; } || fail "$(cat "$work/log")"
  sleep 0.1
done
counts "$tally" -e "$url" increase room likes

for step in "${steps[@]}"; do
  echo "  ${step//_/ }"
  mkdir "$work/$step"
  (cd "$work/$step"; "step_$step")
done
