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
    # One job for all steps could exceed GitHub's limit of six hours.
    strategy:
      fail-fast: false
      matrix:
        part: [1/3, 2/3, 3/3]
    uses: ./.github/workflows/script.yml
    with:
      script: PROBITY_PART=${{ matrix.part }} tests/run system

  release:
    if: github.ref_type == 'tag'
    needs: [check, system]
    uses: ./.github/workflows/script.yml
    with:
      script: deploy/release --image "ghcr.io/$GITHUB_REPOSITORY"
      keep: target/packages

  # Only this job may write, so it runs no code of the repository or of its dependencies.
  publish:
    needs: release
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_REPO: ${{ github.repository }}
      GH_TOKEN: ${{ github.token }}
      REGISTRY: ghcr.io
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: probity-${{ github.ref_name }}
      - name: Check the packages
        run: |
          version=${GITHUB_REF_NAME#v}
          if [ ! -f "probity-$version-image.tar" ]; then
            echo "::error::no image has version $version: the tag must match Cargo.toml"
            exit 1
          fi
          sha256sum --check --strict SHA256SUMS
          values=$(tar -xOf "probity-$version.tgz" probity/values.yaml)
          if ! grep -qxF "  repository: $REGISTRY/${GH_REPO,,}" <<<"$values"; then
            echo "::error::the chart does not name the image that this job pushes"
            exit 1
          fi
          # GitHub renames a file with "~", as in the .deb and the .rpm of a pre-release.
          for file in *~*; do
            [ ! -f "$file" ] || mv "$file" "${file//\~/.}"
          done
          sed -i 's/~/./g' SHA256SUMS
          echo "VERSION=$version" >>"$GITHUB_ENV"
          echo "IMAGE=$REGISTRY/${GH_REPO,,}:$version" >>"$GITHUB_ENV"
      # A push can be repeated, so it comes first: the job can then run again after a failure.
      - name: Push the image
        run: |
          skopeo login --username "$GITHUB_ACTOR" --password-stdin "$REGISTRY" <<<"$GH_TOKEN"
          skopeo copy --digestfile "$RUNNER_TEMP/digest" \
            "oci-archive:probity-$VERSION-image.tar" "docker://$IMAGE"
      - name: Create the release
        run: |
          cat >"$RUNNER_TEMP/notes" <<END
          Read [the changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md).
          Check a download with \`sha256sum --check --ignore-missing SHA256SUMS\`.
          The image is \`$IMAGE@$(cat "$RUNNER_TEMP/digest")\`.
          END
          options=(--verify-tag --title "Probity $VERSION" --notes-file "$RUNNER_TEMP/notes")
          [[ $VERSION != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${options[@]}" ./*
