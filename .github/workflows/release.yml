# Runs for a tag such as v1.2.3. Once the tests have passed and every part is built, it publishes the images and the chart,
# then the GitHub release, and then the manual's site. See examples/packaging/README.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml

  manual:
    runs-on: ubuntu-24.04
    container: debian:trixie # The tests cover its MkDocs.
    timeout-minutes: 15
    steps:
      - name: Install git, so that the checkout is a clone
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git ca-certificates
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Build the site
        run: |
          . tests/packages.sh
          azimuth_install "$AZIMUTH_SITE_PACKAGE"
          examples/packaging/site/build.py --source "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME" build/site
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          path: build/site
          retention-days: 30 # as long as GitHub lets a failed job run again

  build:
    runs-on: ubuntu-24.04
    container: debian:forky # the first Debian with GCC 16
    timeout-minutes: 60
    steps:
      - name: Install git, so that the checkout is a clone
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends git ca-certificates
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Check that the tag is the project's version
        run: grep -F "project(azimuth VERSION ${GITHUB_REF_NAME#v} " CMakeLists.txt
      - name: Install micromamba, for CMake
        uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: Build the archives, the packages and the image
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
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: dist
          path: build/dist
          if-no-files-found: error

  push:
    needs: [tests, manual, build]
    runs-on: ubuntu-24.04 # This runner comes with Helm.
    timeout-minutes: 30
    concurrency: push-${{ github.ref }}
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
          path: build/dist
      - name: Install the image tools, and the emulator that builds for arm64
        run: sudo apt-get update -qq && sudo apt-get install -y -qq skopeo buildah qemu-user-static
      - name: Build azimuth-redis and the chart, and then push both images and the chart
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
        run: |
          (cd build/dist && sha256sum --check SHA256SUMS)
          unset XDG_CONFIG_HOME XDG_RUNTIME_DIR # Root's buildah must not use the folders of the runner's user.
          sudo --preserve-env --set-home examples/packaging/publish.sh build/dist "ghcr.io/$GITHUB_REPOSITORY"

  publish:
    needs: [push]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: dist
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes azimuth* SHA256SUMS

  # The site comes last, because this job fails until the repository's owner has turned on GitHub Pages.
  site:
    needs: [publish]
    runs-on: ubuntu-24.04
    concurrency: pages
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
