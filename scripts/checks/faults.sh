# Real faults on a real cluster, for 30 seconds.
# Needs: linux root ip nft mkfs.ext4 mount

without_skips until_decided "$(first_seed)10" scripts/jepsen-lite.sh --time 30s
