name: Prepare the container
description: Installs Rust, Python, Node.js and micromamba in a Debian container that has rustup.

runs:
  using: composite
  steps:
    - name: Trust the checkout, which belongs to the runner's user
      shell: bash
      run: git config --global --add safe.directory '*'
    - name: Install the Rust version of Cargo.toml
      shell: bash
      run: |
        version=$(scripts/workspace-field.sh rust-version)
        rustup toolchain install "$version" --no-self-update --profile minimal --component clippy,rustfmt,llvm-tools
        rustup default "$version"
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - name: Install the versions of .python-version and .node-version
      shell: bash
      run: |
        micromamba create --yes --quiet --prefix /opt/languages --override-channels --channel conda-forge \
          "python=$(cat .python-version)" "nodejs=$(cat .node-version)"
        echo /opt/languages/bin >>"$GITHUB_PATH"
