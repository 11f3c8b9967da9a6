name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
jobs:
  list-parts:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
      - id: list
        run: echo "names=$(.ci/full --list | jq -Rcn '[inputs]')" >> "$GITHUB_OUTPUT"
  run-part:
    name: ${{ matrix.part }}${{ matrix.versions == 'newest' && ', built with the newest versions' || '' }}
    needs: list-parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list-parts.outputs.names) }}
        versions: [pinned]
        include:    # the parts that build the archive or the image run twice
          - { part: tests/interop/libraries, versions: newest }
          - { part: tests/interop/image, versions: newest }
    env:
      KBROKER_VERSIONS: ${{ matrix.versions }}
    runs-on: ubuntu-latest
    timeout-minutes: 150    # tests/compat and tests/kbroker/drills take over an hour each
    steps:
      - uses: actions/checkout@v6
      - id: part
        run: echo "needs=,$(.ci/full ${{ matrix.part }} --needs | tr '\n' ,)" >> "$GITHUB_OUTPUT"
      - uses: actions/setup-python@v6
        with:
          python-version: |    # the last is the default; old clients need the others
            3.10
            3.11
            3.14
      - uses: actions/setup-java@v5
        if: contains(steps.part.outputs.needs, ',java,')
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-go@v6
        if: contains(steps.part.outputs.needs, ',go,')
        with:
          go-version: stable
      - uses: actions/setup-node@v6
        if: contains(steps.part.outputs.needs, ',node,')
        with:
          node-version: "26"
      - uses: mamba-org/setup-micromamba@v3    # for other Pythons, and programs for Windows
        if: contains(steps.part.outputs.needs, ',micromamba,')
        with:
          init-shell: none
      - run: sudo ln -s /usr/libexec/docker/cli-plugins/docker-compose /usr/local/bin/
        if: contains(steps.part.outputs.needs, ',docker-compose,')
      # As root, .ci/full also installs the Debian packages that the part needs.
      - run: sudo --preserve-env env "PATH=$PATH" bash .ci/full ${{ matrix.part }}
