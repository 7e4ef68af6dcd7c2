# Every kind of real fault, on clusters with several settings.
# Needs: linux root ip nft mkfs.ext4 mount

without_skips until_decided "$(first_seed)" scripts/jepsen-lite.sh
