# Runs for a tag such as v1.2.3. Once the tests have passed, it publishes the files of examples/packaging/release.sh as a
# GitHub release, and pushes both images and the chart to the repository's registry. See examples/packaging/README.md.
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

  push:
    needs: [tests, build]
    runs-on: ubuntu-24.04 # This runner comes with Helm.
    timeout-minutes: 30
    concurrency: push-${{ github.ref }}
    permissions:
      contents: read
      packages: write
    env:
      REGISTRY_HOST: ${{ vars.REGISTRY_HOST }}
    steps:
      - name: Check that the registry is named
        run: |
          : "${REGISTRY_HOST:?set this repository variable to the host of the GitHub Container Registry, and rerun this job}"
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: dist
          path: build/dist
      - name: Install the image tools, and the emulator that builds for arm64
        run: sudo apt-get update -qq && sudo apt-get install -y -qq skopeo buildah qemu-user-static
      - name: Push the images and the chart
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: |
          (cd build/dist && sha256sum --check SHA256SUMS)
          unset XDG_CONFIG_HOME XDG_RUNTIME_DIR # Root's buildah must not use the folders of the runner's user.
          sudo --preserve-env --set-home examples/packaging/publish.sh build/dist "$REGISTRY_HOST/$GITHUB_REPOSITORY"
