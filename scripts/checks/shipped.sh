# jepsen-lite with both clients, directly and behind nginx and HAProxy, for about a minute.
# Needs: linux node nginx haproxy

go build -o "$TEST_WORK/jepsen-lite" ./jepsen-lite # go run would hide its exit code
until_decided "$(first_seed)" "$TEST_WORK/jepsen-lite" --out "$TEST_WORK/shipped" --shipped all --via all \
  --time 40s --nemesis cut-off-each,rolling-update,volumes-roll-back
