# Lint and tier 1 on the oldest and newest supported Python. Tier 2 needs Debian 12's servers, so only .ci/run runs it.
# The job `installed` installs the package on other distributions, and tests a failover there.
# After a change to this file, run `make lint-workflow`.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: Python ${{ matrix.python }}
    runs-on: ubuntu-24.04 # a virtual machine; the tests create namespaces, which a container job does not permit
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.15"]
    defaults:
      run:
        # As root, make installs the packages in packages.apt, and a skipped test counts as a failure.
        shell: sudo --preserve-env=CI,HBTUI_PYTHON,LC_ALL bash -euo pipefail {0}
    env:
      LC_ALL: C.UTF-8
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests need the commit in tests/data/upgrade-baseline
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - name: Prepare the runner
        shell: bash
        run: |
          echo "HBTUI_PYTHON=$(command -v python)" >>"$GITHUB_ENV"
          # Some tests run the checkout as another user, or in a user namespace, which Ubuntu restricts.
          chmod o+x "$HOME"
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: make lint
      - run: make docs
      - run: make test
      - run: make test ARGS="-m slow tests/cluster/packaging/test_rolling_upgrade.py"

  installed:
    name: Package on ${{ matrix.system }}
    runs-on: ubuntu-24.04 # the nodes are containers with their own systemd, so SELinux and AppArmor are not tested
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu24.04, rocky9]
    defaults:
      run:
        shell: sudo --preserve-env=CI bash -euo pipefail {0}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: make installed ARGS=${{ matrix.system }}
