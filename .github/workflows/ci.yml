name: ci
on: [push, pull_request]
jobs:
  linux-and-macos:
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest]
        python-version: ["3.14", "3.15"]
        include:
          - { os: macos-latest, python-version: "3.14" }
          - { os: macos-latest, python-version: "3.15" }
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python-version }}
      - run: .ci/quick
      - name: the slow tests
        if: runner.os == 'Linux'
        run: .venv/bin/pytest -q -n auto -m 'slow and not full' tests
      - name: a user's tests, and the slow tests that depend on the operating system
        if: runner.os == 'macOS'
        run: |
          PATH=$PWD/.venv/bin:$PATH
          pytest -q -m 'slow and not full' tests/storage tests/upgrades tests/kbroker/{broker/server,cli,local,testing}
          cp tests/interop/installs/user_tests.py "$RUNNER_TEMP" && cd "$RUNNER_TEMP" && pytest user_tests.py
  quick-on-windows:
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        python-version: ["3.14", "3.15"]
    runs-on: windows-latest
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python-version }}
      - run: python -m venv .venv; .venv\Scripts\pip install -q -e '.[test]'
      - run: .venv\Scripts\pytest -q -n auto -m 'not slow and not full' tests
      - name: a user's tests
        run: |
          Copy-Item tests\interop\installs\user_tests.py $env:RUNNER_TEMP
          Copy-Item tests\interop\windows\user_tests.py $env:RUNNER_TEMP\cluster_tests.py
          $env:PATH = "$PWD\.venv\Scripts;$env:PATH"
          Set-Location $env:RUNNER_TEMP
          pytest -rP user_tests.py cluster_tests.py
  ci-run:
    runs-on: ubuntu-latest
    container:
      image: python:3.14-bookworm    # Debian 12, whose own Python 3.11 runs the old clients
      # The image's tests run Podman, whose storage cannot be on the container's own overlay.
      options: --privileged --volume /tmp --volume /github/home/.cache
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-go@v6
        with:
          go-version: stable
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: |
          apt-get update -q && apt-get install -q -y python3-venv
          curl -fsS https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz | tar -xzC /opt
          ln -s /opt/apache-maven-3.10.3/bin/mvn /usr/local/bin/
      - uses: mamba-org/setup-micromamba@v3    # for Python 3.15, and the Python of the image's local base
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: bash .ci/run
