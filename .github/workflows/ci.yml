name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:  # by release.yml
permissions:
  contents: read
jobs:
  test:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [checks, quick, extended, jitter, libraries, faults, cluster]
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          fetch-depth: 0  # a test runs the last release next to this version
          persist-credentials: false
      - uses: actions/setup-python@v7.0.0
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v3.2.1  # .ci/install takes programs from conda-forge
        with:
          init-shell: none
      - run: bash .ci/run "$PART"
        env:
          PART: ${{ matrix.part }}

  macos:
    runs-on: macos-15
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7.0.0
        with:
          python-version: "3.15"
      - run: make demo
      - run: make test
      - run: .venv/bin/python -m pytest tests/local/containers/test_outside_linux.py
