# Clusters and data of every release are upgraded.
# Needs: git-history node

TEST_TIER=all scripts/upgrade_test.sh -short
named ./cmd/tally/internal/migrate "TestRealCluster" -tags upgrade
