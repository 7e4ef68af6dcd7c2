# The same as race, with the slow tests and all seeds.
# Needs: linux gcc weed redis-cli redis-8.8

export TEST_TIER=all
build_tally
. scripts/checks/race.sh
