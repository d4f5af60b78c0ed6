# Publishes the files of examples/packaging/release.sh as a GitHub release, for a tag such as v1.2.3, once the
# tests have passed.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml

  build:
    runs-on: ubuntu-24.04
    container: debian:trixie
    timeout-minutes: 60
    steps:
      - name: Install git, so that the checkout is a clone
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag is the project's version
        run: grep -F "project(azimuth VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - name: Build
        run: |
          git config --global --add safe.directory "$PWD"
          examples/packaging/release.sh build/dist
      - name: Try both binaries
        run: |
          name=azimuth-${GITHUB_REF_NAME#v}-linux
          tar -C build -xf "build/dist/$name-amd64.tar.gz"
          tar -C build -xf "build/dist/$name-arm64.tar.gz"
          "build/$name-amd64/bin/azimuth" check --config examples/azimuth.toml
          qemu-aarch64 "build/$name-arm64/bin/azimuth" check --config examples/azimuth.toml
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: build/dist
          if-no-files-found: error

  publish:
    needs: [tests, build]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes azimuth* SHA256SUMS
