name: ci
on: [push, pull_request]
jobs:
  fast:    # without Java
    runs-on: ubuntu-latest
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        python-version: ["3.11", "3.12", "3.13", "3.14"]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python-version }}
      - run: pip install -e '.[dev]'
      - run: ruff format --check . && ruff check . && mypy && lint-imports
      - run: python packaging/reference.py --check
      - run: pytest -n auto -m "not full"
  macos:    # what depends on the operating system; some other tests need Linux's /proc or 127.0.0.2
    runs-on: macos-latest
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        python-version: ["3.11", "3.14"]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python-version }}
      - run: pip install '.[test]'
      - run: cp tests/interop/installs/user_tests.py "$RUNNER_TEMP" && cd "$RUNNER_TEMP" && pytest user_tests.py
      - run: pytest tests/storage tests/kbroker/{server,cli,testing,old_releases}
  full:
    runs-on: ubuntu-latest
    container:
      image: python:3.11-bookworm    # Debian 12, whose own Python is 3.11.2
      # The image's tests run Podman, whose storage cannot be on the container's own overlay.
      options: --privileged --volume /tmp --volume /github/home/.cache
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-go@v5
        with:
          go-version: stable
      - uses: actions/setup-node@v4
        with:
          node-version: "20"
      - run: apt-get update -q && apt-get install -q -y maven python3-venv
      - uses: mamba-org/setup-micromamba@v2    # .ci/installs gets Python 3.14 with it
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: bash .ci/run
