name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  nightly:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [advisories, chaos, fuzz, test-endpoints]
    runs-on: ${{ vars.RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 300
    container:
      image: rust:1-bookworm
      # Only the chaos tests create network namespaces and mount file systems.
      options: --init ${{ matrix.target == 'chaos' && '--privileged' || '' }}
    env:
      ROOST_CACHE: /var/cache/roost
      MAKE_TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build earlier releases from their commits.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - name: Install a JDK, Maven and Go for Apache Kafka
        if: matrix.target == 'test-endpoints'
        run: micromamba install --yes --quiet --prefix /opt/languages --override-channels --channel conda-forge openjdk=25 maven go
      - run: make "$MAKE_TARGET" 2>&1 | tee "$RUNNER_TEMP/output"
      - name: List what was not run
        if: ${{ !cancelled() }}
        run: sed -n 's/^NOT RUN  /- NOT RUN /p' "$RUNNER_TEMP/output" >>"$GITHUB_STEP_SUMMARY"
      - name: Keep the chaos report
        if: failure() && matrix.target == 'chaos'
        uses: actions/upload-artifact@v4
        with:
          name: nemesis-report
          path: nemesis-report
      - name: Keep the inputs that the fuzzers found
        if: failure() && matrix.target == 'fuzz'
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs
          path: /var/cache/roost/fuzz/found
