# An app with Next.js 14 and 16 builds and runs.
# Needs: node npm chromium

npm_packages sdk/js
build_tally
cd sdk/js
npm run build
TEST_TIER=all npm run test:next
