# Runs the first tier of tests as a contributor would, and each check of the tier all in a job of its own.
name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: scripts/test.sh

  # The matrix comes from scripts/test.sh, so it cannot miss a check.
  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false
      - id: list
        run: |
          checks=$(scripts/test.sh --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "checks=$checks" >>"$GITHUB_OUTPUT"

  all:
    needs: list
    name: ${{ matrix.check }}
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list.outputs.checks) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The tools are Debian's packages. Faults need the privilege to mount disks and to create networks,
    # and killed nodes need an init process that reaps them.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --volume /dev:/dev
    env:
      CHECK: ${{ matrix.check }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some checks build earlier releases
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE" # it does not belong to root
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: scripts/install-tools.sh "$CHECK"
      - run: scripts/test.sh "$CHECK"
