# The JavaScript client with real nodes, browsers and proxies.
# Needs: node npm chromium WebKitWebDriver Xvfb nginx nginx-stream haproxy caddy curl openssl restic

npm_packages sdk/js
build_tally
cd sdk/js
npm run build
TEST_TIER=all npm run test:live
