# This checkout offers what the manual of the newest release shows, apart from the listed breaks.
# Needs: git-history node newest-python

scripts/compatibility_test.sh
