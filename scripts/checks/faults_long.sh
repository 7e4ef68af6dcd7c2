# Every kind of real fault, on clusters with several settings.
# Needs: linux root ip nft mkfs.ext4 mount

until_decided "$(first_seed)" scripts/jepsen-lite.sh
