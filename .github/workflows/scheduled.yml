# The third tier of tests, which takes too long for every change. CONTRIBUTING.md describes the tiers.
name: Scheduled tests

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    name: make soak
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      # Each run tries new seeds. The log has the command that repeats a failed one.
      - run: make soak FRESH=1

  sweeps:
    name: make test-sweeps
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests run released commits.
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      - run: make test-sweeps

  grader:
    name: make test-grader PROJECT=${{ matrix.project }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        project: [raft, kafka-replication]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: make test-grader PROJECT=${{ matrix.project }}

  live-tools:
    name: make test-live-tools
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      - run: make test-live-tools

  disks:
    name: make test-disks
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      # Each run tries new seeds. The name of a failed test has its seed.
      - run: make test-disks COUNT=30 SEED=${{ github.run_number }}000

  containers:
    name: make test-containers
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: "22"
      - run: make test-containers

  chaos:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-latest
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        target: [chaos-applications, chaos-examples, chaos-advice, chaos-clients]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        if: matrix.target == 'chaos-clients' || matrix.target == 'chaos-advice' # Old versions of confluent-kafka run on Python 3.9.
        with:
          python-version: "3.9"
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: "22"
      - name: Install Maven and PostgreSQL's server programs
        run: sudo apt-get update -q && sudo apt-get install -q -y --no-install-recommends maven postgresql
      - run: make ${{ matrix.target }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: reports-${{ matrix.target }}
          path: reports
