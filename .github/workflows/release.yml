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
    runs-on: ${{ vars.RUNNER || 'ubuntu-24.04' }}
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
          name: dist
          path: dist
          if-no-files-found: error

  # The only job that may write. It runs none of the repository's code.
  draft:
    needs: [test, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
      - name: Attach the files to a draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Roost ${GITHUB_REF_NAME#v}" \
            --notes-file notes SHA256SUMS roost[-_]*
