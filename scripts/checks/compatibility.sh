# This checkout offers everything that a release offered.
# Needs: git-history node npm

TEST_TIER=all scripts/compatibility_test.sh
