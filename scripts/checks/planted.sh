# jepsen-lite finds two of the planted bugs.
# Needs: linux root git ip nft mkfs.ext4 mount

without_skips scripts/planted.sh double-apply early-ack
