# Runs the README's two commands on bare Debian 12 and 13, and the checks. A release waits for all of them.
name: tests

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  tests:
    name: ${{ matrix.command }} on ${{ matrix.debian }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {debian: bookworm, command: tests/run.sh}
          - {debian: trixie, command: tests/run.sh}
          - {debian: bookworm, command: tests/run.sh checks} # the linters' findings depend on their versions
    runs-on: ubuntu-24.04
    container:
      image: debian:${{ matrix.debian }}
      options: --init --privileged # the tests make network namespaces, and use io_uring
    timeout-minutes: 90
    steps:
      - name: Install git, so that the checkout is a clone
        run: |
          apt-get update -qq && apt-get install -y -qq --no-install-recommends git ca-certificates
          git config --global --add safe.directory "$PWD"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Build and start
        run: examples/quickstart.sh --check
      - name: Test
        run: ${{ matrix.command }}
