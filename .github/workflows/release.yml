name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY_HOST }}/${{ github.repository }}
  REPOSITORY_URL: ${{ github.server_url }}/${{ github.repository }}
  # In a container, the checkout belongs to another user.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    # The release for arm64 is built from Debian 12's packages.
    container: golang:1.27-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-root-path: /opt/mamba
          environment-name: python
          create-args: python=3.14 pip
      - run: make runner-python
      - run: make release-all
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: |
            bin/release/*.tar.gz
            bin/release/*.sha256
            bin/release/*.tgz
            bin/release/*.whl
          if-no-files-found: error

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: make runner-space
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: bin/release
      - uses: docker/login-action@v4
        with:
          registry: ${{ vars.REGISTRY_HOST }}
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}

  site:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/checkout@v5
      - id: pages
        uses: actions/configure-pages@v6
      - run: make site
        env:
          SITE_URL: ${{ steps.pages.outputs.base_url }}/
      - uses: actions/upload-pages-artifact@v5
        with:
          path: bin/site
      - id: deploy
        uses: actions/deploy-pages@v5
