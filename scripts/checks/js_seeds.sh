# All unit tests of the JavaScript client, with more inputs from seeds.
# Needs: node npm

npm_packages sdk/js
cd sdk/js
npm run build
export NODE_OPTIONS=--experimental-websocket # Node.js 20 has sockets only with this flag
TEST_TIER=all TALLY_VISITS=600 npm run test:unit
