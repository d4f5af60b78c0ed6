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
    timeout-minutes: 180 # enough for empty caches, since GitHub deletes those that are not used
    env:
      XDG_CACHE_HOME: /var/cache/tests
      CCACHE_MAXSIZE: 1G
      CCACHE_COMPILERCHECK: "%compiler% --version" # each run fetches the compiler, so its date is always new
    steps:
      - name: Install git, so that the checkout is a clone, and the tools for the caches
        run: |
          apt-get update -qq && apt-get install -y -qq --no-install-recommends git ca-certificates ccache zstd
          git config --global --add safe.directory "$PWD"
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # the upgrade test builds the last release from the history
      - name: Install micromamba, for GCC, CMake, Node.js, Redis 8.8 and the lab's tools
        uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: Keep objects, earlier releases and clang-tidy's verdicts between runs
        uses: actions/cache@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: |
            ${{ env.XDG_CACHE_HOME }}/ccache
            ${{ env.XDG_CACHE_HOME }}/azimuth/releases
            ${{ env.XDG_CACHE_HOME }}/azimuth/verdicts
          # A saved cache never changes, so each commit saves its own and starts from the newest one.
          key: ${{ matrix.debian }}-${{ matrix.command }}-${{ github.sha }}
          restore-keys: ${{ matrix.debian }}-${{ matrix.command }}-
      - name: Build and start
        run: examples/quickstart.sh --check
      - name: Test
        # The lab's containers have run only with cgroups version 1, and GitHub's runners have version 2.
        run: ${{ matrix.command }} -E '^lab[.]'
