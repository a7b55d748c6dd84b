# The tiers that take too long for .ci/run. CONTRIBUTING.md describes each of them.
name: Scheduled tests
on:
  schedule:
    - cron: "17 2 * * 1"
  workflow_dispatch:
permissions: {}
jobs:
  test:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        target: [test-cluster, test-upgrade, test-recipes, test-airflow-oldest, scenarios, test-all, test-histories, test-lifecycles, test-sweep, coverage, mutants]
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          fetch-depth: 0  # the tests of upgrades build earlier releases
          persist-credentials: false
      - uses: actions/setup-python@v7.0.0
        with:
          python-version-file: .python-version
      - uses: mamba-org/setup-micromamba@v3.2.1  # .ci/install takes programs from conda-forge
        with:
          init-shell: none
      - run: bash .ci/install
      - run: make "$TARGET"
        env:
          TARGET: ${{ matrix.target }}
