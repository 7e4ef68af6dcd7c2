# The JavaScript tests that make their inputs from seeds.
# Needs: node npm

npm_packages sdk/js
cd sdk/js
npm run build
grep -l seedsOf test/*.test.js | TEST_TIER=all TALLY_VISITS=600 xargs node --test --test-reporter=spec --test-timeout=600000
