# The types and the unit tests of the JavaScript client.
# Needs: node npm

npm_packages sdk/js
cd sdk/js
npm run build
npm run types
npm run test:unit
