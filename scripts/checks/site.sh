# The manual builds as a site without dead links, and its search works in a browser.
# Needs: node npm chromium

build_tally
scripts/site.sh
npm_packages sdk/js
node --test docs/site/site.test.js
