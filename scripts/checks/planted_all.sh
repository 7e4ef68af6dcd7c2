# jepsen-lite finds every planted bug.
# Needs: linux root git ip nft mkfs.ext4 mount node nginx nginx-stream haproxy

without_skips scripts/planted.sh none
# A run mostly waits, and a build computes, so three at a time fit two cores.
basename -s .patch jepsen-lite/planted/*.patch | without_skips xargs -n 2 -P 3 scripts/planted.sh
