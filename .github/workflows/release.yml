# A version tag builds the release, tests two of its packages, and publishes it. See docs/internals/releasing.md.
# After a change to this file, run `make lint-workflow`.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write # to create the release
  packages: write # to push the image, if IMAGE names GitHub's registry

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    defaults:
      run:
        # As root, make installs the packages in packages.apt, and can create the test systems.
        shell: sudo --preserve-env=CI,TAG,GH_REPO,GH_TOKEN,IMAGE,IMAGE_USER,IMAGE_TOKEN bash -euo pipefail {0}
    env:
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make check-tag
      - run: make dist
      - run: make installed ARGS="--released debian12 arm64"
      - run: make image ARGS=--released
      - run: make publish
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
      - if: vars.IMAGE != ''
        run: |
          buildah login --username "$IMAGE_USER" --password-stdin "${IMAGE%%/*}" <<<"$IMAGE_TOKEN"
          make push-image
        env:
          IMAGE: ${{ vars.IMAGE }}
          IMAGE_USER: ${{ vars.IMAGE_USER || github.actor }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN || github.token }}
