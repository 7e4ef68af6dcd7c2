# As upgrade, and also with the archives, histories and restored clusters of older releases.
# Needs: git-history node

TEST_TIER=all scripts/upgrade_test.sh
