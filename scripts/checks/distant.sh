# Failing leaders among distant nodes, which have several messages in flight.
# Needs: linux root ip nft mkfs.ext4 mount

without_skips until_decided "$(first_seed)" scripts/jepsen-lite.sh --time 20s --round-trip 40ms \
  --interval 2s --nemesis kill-leader,partition-leader,power-cut-leader,hand-over
