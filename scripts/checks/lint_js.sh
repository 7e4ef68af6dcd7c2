# ESLint finds nothing in JavaScript.
# Needs: node npm

npm_packages scripts/lint
scripts/lint/node_modules/.bin/eslint --config scripts/lint/eslint.config.js --max-warnings 0 .
