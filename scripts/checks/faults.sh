# Real faults on a real cluster, four times for 30 seconds.
# Needs: linux root ip nft mkfs.ext4 mount

for run in 1 2 3 4; do
  until_decided "$(first_seed)${run}0" scripts/jepsen-lite.sh --time 30s | tee "$TEST_WORK/faults"
  if grep '^not possible here: ' "$TEST_WORK/faults"; then exit 1; fi
done
