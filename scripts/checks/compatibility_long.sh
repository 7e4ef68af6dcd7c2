# The same as compatibility, but every release is compiled, and also runs its own programs.
# Needs: git-history node npm curl redis-cli newest-python

TEST_TIER=all scripts/compatibility_test.sh
