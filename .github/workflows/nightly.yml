name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
jobs:
  parts:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(.ci/full --list | jq -Rcn '[inputs]')" >> "$GITHUB_OUTPUT"
  full:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 40    # 20 for a part, and the installs
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: |    # the last is the default; an old client needs 3.10
            3.10
            3.11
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
      - run: sudo ln -s /usr/libexec/docker/cli-plugins/docker-compose /usr/local/bin/
      - run: sudo --preserve-env env "PATH=$PATH" bash .ci/full ${{ matrix.part }}
