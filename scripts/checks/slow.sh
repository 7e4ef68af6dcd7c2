# All Go tests, the slow ones too, of the packages that the check race leaves out.
# Needs: linux root git strace curl openssl python3 sqlite3 postgresql promtool weed
# Needs: nginx nginx-stream haproxy caddy redis-cli redis-8.8 django predis pytest
# Needs: node npm ip nft mkfs.ext4 mount

export TEST_TIER=all
npm_packages sdk/js
build_tally

packages=$(go list ./... | grep -vxF "$(concurrent_packages)")
# shellcheck disable=SC2086 # packages are words
go test -vet=off -count 1 -p 3 -timeout 20m $packages
