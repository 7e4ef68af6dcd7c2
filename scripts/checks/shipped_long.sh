# The same as shipped, for five minutes and with all faults.
# Needs: linux root ip nft mkfs.ext4 mount node nginx haproxy

go build -o "$TEST_WORK/jepsen-lite" ./jepsen-lite # go run would hide its exit code
until_decided "$(first_seed)" "$TEST_WORK/jepsen-lite" --out "$TEST_WORK/shipped_long" --shipped all --via all --time 5m
