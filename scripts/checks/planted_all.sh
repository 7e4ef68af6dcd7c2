# jepsen-lite finds every planted bug.
# Needs: linux root git ip nft mkfs.ext4 mount node nginx nginx-stream haproxy

without_skips scripts/planted.sh
