name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

env:
  # In a container, the checkout belongs to another user.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"
  GOCACHE: /go/cache
  TEST_EVENTS: /tmp/test-events

jobs:
  stage:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: [test, wheel, race, gpu, demo, lint]
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --init --shm-size=2g
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/cache@v5
        with:
          path: |
            /go/cache
            /go/pkg/mod
          key: go-${{ matrix.stage }}-${{ hashFiles('go.sum', 'Makefile') }}
          restore-keys: go-${{ matrix.stage }}-
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-root-path: /opt/mamba
          environment-name: python
          create-args: python=3.14 pip
      - run: make runner-python
      - run: .ci/run ${{ matrix.stage }}
      - uses: actions/upload-artifact@v6
        with:
          name: test-events-${{ matrix.stage }}
          path: ${{ env.TEST_EVENTS }}
          if-no-files-found: ignore
          overwrite: true
          retention-days: 7

  unrun:
    needs: stage
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          pattern: test-events-*
          path: ${{ env.TEST_EVENTS }}
          merge-multiple: true
      - run: make unrun-check
