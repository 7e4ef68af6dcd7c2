# Every scenario of upgrade, from every release.
# Needs: git-history node

TEST_TIER=all scripts/upgrade_test.sh
