# Clusters and data of the newest releases, and of each cluster level, are upgraded.
# Needs: git-history node

TEST_TIER=all scripts/upgrade_test.sh -short
named ./cmd/tally/internal/migrate "TestRealCluster" -tags upgrade
