name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  static:
    name: lint, types and layers
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make -j2 -k lint types layers docs

  # Together, the four targets run each test of the first two tiers once.
  test:
    name: make ${{ matrix.target }} (${{ matrix.platform.os }}, Python ${{ matrix.platform.python }})
    runs-on: ${{ matrix.platform.os }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [test, rest-computing, rest-waiting, rest-java]
        platform:
          - { os: ubuntu-latest, python: "3.11" }
          - { os: ubuntu-latest, python: "3.15" }
          - { os: macos-latest, python: "3.13" }
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The upgrade tests run released commits.
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.platform.python }}
      - uses: actions/setup-java@v5
        if: matrix.target != 'test'
        with:
          distribution: temurin
          java-version: "21"
      - run: make ${{ matrix.target }}
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: durations-${{ matrix.target }}-${{ matrix.platform.os }}-${{ matrix.platform.python }}
          path: build/durations

  lowest:
    name: make test-lowest
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "21"
      - run: make test-lowest
      - uses: actions/upload-artifact@v7
        if: ${{ !cancelled() }}
        with:
          name: durations-test-lowest
          path: build/durations

  install:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: |
            3.15
            3.14
            3.13
            3.12
            3.11
      - run: make test-install

  docker:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - run: docker compose up --build --wait
      - run: docker compose exec -T kafka-1 kafka-topics.sh --bootstrap-server kafka-2:19092 --create --topic orders
      - if: failure()
        run: docker compose logs
