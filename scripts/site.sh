#!/usr/bin/env bash
# Renders the manual as a static site with search, in docs/site/.vitepress/dist. It needs Go, Node.js and npm.
#
#   scripts/site.sh          builds the site
#   scripts/site.sh serve    also serves it on this machine, and prints the address

set -eu
unset CDPATH
cd "$(dirname "$0")/.."
. scripts/lib/check.sh

case $* in
  "" | serve) ;;
  *) echo "usage: scripts/site.sh [serve]" >&2; exit 64 ;;
esac
command -v npm >/dev/null || { echo "npm is missing: install Node.js 26 or newer" >&2; exit 1; }

npm_packages docs/site
tally=${TEST_TALLY:-bin/tally} # the site has its help pages
[ -n "${TEST_TALLY:-}" ] || scripts/build.sh
node docs/site/build.js "$tally"
echo "The site is in docs/site/.vitepress/dist."
[ $# -eq 0 ] || exec node docs/site/serve.js
