# The same as js_unit, with the slow tests too.
# Needs: node npm

export TEST_TIER=all
. scripts/checks/js_unit.sh
