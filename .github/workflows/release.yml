name: release
on:
  push:
    tags: ["v*"]
env:
  KBROKER_COMPILE: always
jobs:
  archive-and-libraries:
    strategy:
      matrix:
        # The archive needs its builder's glibc, so Linux builds it in Ubuntu 22.04, which has 2.35.
        include:
          - { os: ubuntu-24.04, container: "buildpack-deps:22.04" }
          - { os: ubuntu-24.04-arm, container: "buildpack-deps:22.04" }
          - { os: macos-15-intel }
          - { os: macos-15 }
    runs-on: ${{ matrix.os }}
    container: ${{ matrix.container }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - if: matrix.container
        run: |
          curl -fsS https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz | tar -xzC /opt
          ln -s /opt/apache-maven-3.10.3/bin/mvn /usr/local/bin/
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
        env:    # the runner's own cache has a Python that needs the runner's glibc
          AGENT_TOOLSDIRECTORY: ${{ matrix.container && '/opt/tools' || '' }}
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: packaging/build dist java node go --go-module "$GO_MODULE"
        env:
          GO_MODULE: ${{ vars.KBROKER_GO_MODULE }}    # if it is not set, the module keeps its path
      - name: the archive's host serves
        run: |
          PATH=$PWD/dist/kbroker:$PATH
          { echo '{"id": 1, "method": "start", "params": {"registry": true}}'; sleep 20; } | kbroker host | grep '"registry_url": "http'
      - name: the npm packages serve
        run: |
          mkdir "$RUNNER_TEMP/project" && cd "$RUNNER_TEMP/project" && npm init --yes
          npm install --offline "$GITHUB_WORKSPACE"/dist/npm/*.tgz
          node -e 'require("kbroker").withBroker((kafka) => kafka.produce("hello", ["hello"]))'
      - name: the jars serve
        run: |
          cp -R dist/maven/. ~/.m2/repository
          mvn -B -Dmaven.repo.local="$HOME/.m2/repository" -f docs/examples/junit test    # in a container, Java has another home
      - uses: actions/upload-artifact@v7
        with:
          name: archive-${{ matrix.os }}
          path: |
            dist/*.tar.gz*
            dist/maven
            dist/npm
            dist/go
  archive-and-libraries-for-windows:
    runs-on: windows-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: python packaging/build dist java node
      - name: the jars serve
        run: |
          Copy-Item -Recurse -Force dist\maven\* ~\.m2\repository
          mvn -B -f docs/examples/junit test
      - uses: actions/upload-artifact@v7
        with:
          name: archive-windows
          path: |
            dist/*.zip*
            dist/maven
            dist/npm
  sdist-and-pure-wheel:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
      - run: packaging/build dist python
      - run: pip install twine
      - run: twine check --strict dist/python/*.whl dist/python/*.tar.gz
      - name: the wheel serves without extras
        run: |
          python -m venv /tmp/wheel
          /tmp/wheel/bin/pip install dist/python/*-any.whl
          /tmp/wheel/bin/kbroker run --topic hello:1 -- sh -c 'echo hello | /tmp/wheel/bin/kbroker produce hello && /tmp/wheel/bin/kbroker consume hello --from-beginning --max 1'
      - name: the sdist passes its own tests
        run: |
          mkdir /tmp/sdist && tar -xzf dist/python/*.tar.gz -C /tmp/sdist --strip-components 1
          cd /tmp/sdist && python -m venv .venv && .venv/bin/pip install -e '.[test]' && .venv/bin/pytest -n auto -m 'not slow and not full' tests
      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: |
            dist/python/*.tar.gz*
            dist/python/*-any.whl*
  compiled-wheels:
    strategy:
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15-intel, macos-15, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14"
      - run: pip install "cibuildwheel>=3,<4"
      - run: cibuildwheel --archs native --output-dir dist
        env:
          CIBW_BUILD: cp314-*
          CIBW_ENVIRONMENT_PASS_LINUX: KBROKER_COMPILE
          CIBW_TEST_COMMAND: python -c "from kbroker.storage.record.scanning import WHY_NOT_COMPILED as why; assert not why, why"
          CIBW_TEST_SKIP: "*-musllinux_*"    # where two of the libraries have no wheels
      - uses: actions/upload-artifact@v7
        with:
          name: wheels-${{ matrix.os }}
          path: dist/
  container-image:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      # With --base, a failed pull is an error instead of a reason to make a local base.
      - run: packaging/build dist image --engine docker --base python:3.14-slim
      - name: the image serves
        run: |
          docker tag "kbroker:${GITHUB_REF_NAME#v}" kbroker
          docker compose -f packaging/image/examples/console.yaml up --wait
          docker compose -f packaging/image/examples/console.yaml exec -T kafka kafka-topics --bootstrap-server kafka:19092 --create --topic hello
      - uses: actions/upload-artifact@v7
        with:
          name: image-${{ matrix.arch }}
          path: dist/image/
