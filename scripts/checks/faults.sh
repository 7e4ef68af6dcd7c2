# Real faults on a real cluster, twice for 30 seconds.
# Needs: linux root ip nft mkfs.ext4 mount

for run in 1 2; do
  without_skips until_decided "$(first_seed)${run}0" scripts/jepsen-lite.sh --time 30s
done
