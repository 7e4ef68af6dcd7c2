# jepsen-lite with both clients, directly and behind nginx and HAProxy, for about 80 seconds.
# Needs: linux node nginx haproxy

go build -o "$TEST_WORK/jepsen-lite" ./jepsen-lite # go run would hide its exit code
go build -tags jepsen -o "$TEST_WORK/shipped-node" ./cmd/node
shipped=("$TEST_WORK/jepsen-lite" --binary "$TEST_WORK/shipped-node" --out "$TEST_WORK/shipped" --shipped all --via all)
until_decided "$(first_seed)" "${shipped[@]}" --time 1s --nemesis cut-off-each # a fault that has begun is completed
until_decided "$(first_seed)" "${shipped[@]}" --time 15s --nemesis rolling-update,volumes-roll-back
