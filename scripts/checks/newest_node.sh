# The same as js_unit, with the newest release of Node.js.
# Needs: newest-node npm

PATH=$(dirname "$(newest-node -p process.execPath)"):$PATH
node --version
. scripts/checks/js_unit.sh
