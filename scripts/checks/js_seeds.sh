# All unit tests of the JavaScript client, with more inputs from seeds.
# Needs: node npm

npm_packages sdk/js
cd sdk/js
npm run build
TEST_TIER=all TALLY_VISITS=600 npm run test:unit
