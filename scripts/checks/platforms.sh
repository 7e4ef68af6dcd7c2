# The JavaScript client with Vue, webpack 4, Metro and Babel, and in stand-ins for phones.
# Needs: node npm chromium

npm_packages sdk/js
npm_packages sdk/js/test/platforms
build_tally
cd sdk/js
npm run build
node_modules/.bin/tsc -p test/platforms/typings/wechat.json
node_modules/.bin/tsc -p test/platforms/typings/uni.json
TEST_TIER=all npm run test:platforms
