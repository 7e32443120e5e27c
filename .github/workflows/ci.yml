# Calls the same scripts as a developer does. They need root on Debian, so they run in a container.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    if: github.event_name != 'schedule'
    uses: ./.github/workflows/script.yml
    with:
      script: .ci/run

  system:
    if: >-
      github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' ||
      github.ref_type == 'tag'
    uses: ./.github/workflows/script.yml
    with:
      script: tests/run system

  release:
    if: github.ref_type == 'tag'
    needs: [check, system]
    uses: ./.github/workflows/script.yml
    with:
      script: deploy/release
      keep: target/packages
