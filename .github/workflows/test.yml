# The first tier of tests, the tools' tests, and the linters. .ci/run has all checks, and needs root on Debian.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: scripts/test.sh
      - run: scripts/test.sh js_unit
      - run: go test ./bench/... ./examples/... ./jepsen-lite/... ./internal/testkit/... ./httpapi/internal/tallyjs/...

  lint:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      CHECKS: vet modules shell workflow lint lint_js lint_python
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
      - run: xargs scripts/install-tools.sh <<<"$CHECKS"
      - run: xargs scripts/test.sh <<<"$CHECKS"
