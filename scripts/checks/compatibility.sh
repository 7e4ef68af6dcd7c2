# This checkout offers everything that a release offered.
# Needs: git-history node npm curl redis-cli newest-python

TEST_TIER=all scripts/compatibility_test.sh -short
