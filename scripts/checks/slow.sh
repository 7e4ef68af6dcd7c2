# All Go tests, with the slow ones and all seeds.
# Needs: linux root git strace curl openssl python3 sqlite3 postgresql promtool weed
# Needs: nginx nginx-stream haproxy caddy redis-cli redis-8.8 django predis pytest oldest-python newest-python
# Needs: oldest-asyncio-python asyncio-python node npm ip nft sysctl unshare mkfs.ext4 mount javac jackson

export TEST_TIER=all
npm_packages sdk/js
build_tally
go test -vet=off -count 1 -p 3 -timeout 20m ./...
