# jepsen-lite finds some of the planted bugs.
# Needs: linux root git ip nft mkfs.ext4 mount

scripts/planted.sh early-ack double-apply event-dropped
