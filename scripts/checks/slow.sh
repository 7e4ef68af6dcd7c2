# The Go tests again, with the slow ones and all seeds.
# Needs: linux root git strace curl openssl python3 sqlite3 postgresql promtool weed
# Needs: nginx nginx-stream haproxy caddy redis-cli redis-8.8 django predis pytest
# Needs: node npm ip nft mkfs.ext4 mount

export TEST_TIER=all
npm_packages sdk/js
build_tally

# Tests learn their tier only from the package need. The check unit has run the other packages in full.
packages=$(go list -test -f '{{.ImportPath}} {{.Deps}}' ./... | sed -n 's|^\([^ ]*\)\.test .*/testkit/need[] ].*|\1|p' | grep .)
# shellcheck disable=SC2086 # packages are words
go test -vet=off -count 1 -p 3 -timeout 20m $packages
