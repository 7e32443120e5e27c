name: Run a script as root on Debian

on:
  workflow_call:
    inputs:
      script:
        type: string
        required: true
      keep:
        description: A folder to keep as an artefact
        type: string
        default: ""

jobs:
  run:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: rust:1-bookworm
      # The tests of faults create namespaces, mounts and cgroups.
      options: --privileged --init --cgroupns=host
    steps:
      - uses: actions/checkout@v5
        with:
          # The rolling upgrade builds the last release from its commit.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: |
          git config --global --add safe.directory "$PWD"
          rustup component add clippy rustfmt
      - run: ${{ inputs.script }}
      - if: inputs.keep != ''
        uses: actions/upload-artifact@v6
        with:
          name: probity-${{ github.ref_name }}
          path: ${{ inputs.keep }}
          if-no-files-found: error
