# Running clusters of the newest release are upgraded, and the data of each released format opens.
# Needs: git-history node

TEST_TIER=all scripts/upgrade_test.sh -short
named ./cmd/tally/internal/migrate "TestRealCluster" -tags upgrade
