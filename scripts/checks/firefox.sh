# The HTML elements, the React hooks and the stored writes of pages work in Firefox.
# Needs: node npm
# Needs for long: firefox-esr

npm_packages sdk/js
build_tally
cd sdk/js
npm run build
TEST_TIER=all npm run test:firefox
