name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/test.yml

  # It restores no cache, so that the package is built from the tag's sources alone.
  package:
    strategy:
      matrix: &architectures
        include:
          - architecture: x86_64
            runner: ${{ vars.RUNNER || 'ubuntu-24.04' }}
          - architecture: aarch64
            runner: ${{ vars.ARM_RUNNER || 'ubuntu-24.04-arm' }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 300
    container:
      # The oldest Debian that the package supports.
      image: rust:1-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that the tag, Cargo.toml and the changelog agree
        run: scripts/release-notes.sh "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes"
      - uses: ./.github/actions/prepare
      - run: make advisories
      - run: make package
      - name: Check the binary's version, and add the notes
        run: |
          test "$(./roost --version | cut -d ' ' -f 2)" = "${GITHUB_REF_NAME#v}"
          cp "$RUNNER_TEMP/notes" dist/notes
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.architecture }}
          path: dist
          if-no-files-found: error

  image:
    needs: package
    strategy:
      matrix: *architectures
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: dist-${{ matrix.architecture }}
          path: dist
      - name: Build the image, and add it to the release's files
        run: |
          version=${GITHUB_REF_NAME#v}
          archive=roost-$version-linux-$(uname -m).image.tar
          docker build --file node/package/container/Containerfile --tag "localhost/roost-node:$version" .
          cd dist
          docker save --output "$archive" "localhost/roost-node:$version"
          sha256sum "$archive" | cat SHA256SUMS - >"$(uname -m).sums"
          rm SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.architecture }}
          path: dist

  # The only job that may write. It runs none of the repository's code.
  draft:
    needs: [test, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      attestations: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: release-*
          merge-multiple: true
      - run: cat ./*.sums | tee SHA256SUMS | sha256sum --check
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: SHA256SUMS
      - name: Attach the files to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Roost ${GITHUB_REF_NAME#v}" \
            --notes-file notes SHA256SUMS roost[-_]*
