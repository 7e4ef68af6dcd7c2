# The same as js_unit, with the slow tests too, and with the newest release of Node.js.
# Needs: newest-node npm

PATH=$(dirname "$(newest-node -p process.execPath)"):$PATH
node --version
export TEST_TIER=all
. scripts/checks/js_unit.sh
