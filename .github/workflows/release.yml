# The tag vX.Y.Z publishes the output of scripts/package. A manual run builds and tests it, and publishes nothing.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  names:
    runs-on: ubuntu-24.04
    outputs:
      version: ${{ steps.names.outputs.version }}
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: names
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_EVENT_NAME" = push ] && [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version."
            exit 1
          fi
          printf '%s\n' "version=$version" "image=ghcr.io/${GITHUB_REPOSITORY,,}" >> "$GITHUB_OUTPUT"

  test:
    needs: names
    uses: ./.github/workflows/ci.yml

  package:
    needs: names
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      RUSTUP_TOOLCHAIN: "1.100"
      VERSION: ${{ needs.names.outputs.version }}
      IMAGE: ${{ needs.names.outputs.image }}
      IMAGES: images/${{ matrix.architecture }}.tar
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: sudo apt-get update && sudo apt-get install --yes podman podman-compose rpm
      - run: scripts/package archive deb rpm wheel image --tag "$IMAGE:$VERSION" --maintainer "$(git log -1 --format='%cn <%ce>')"
      - run: scripts/release/check-packages notices dist/*
      - name: Test the images
        run: |
          mkdir images
          podman save --multi-image-archive --output "$IMAGES" "$IMAGE:$VERSION" "$IMAGE:minio"
          sudo podman load --input "$IMAGES"
          sudo "$(command -v python3)" scripts/release/check-packages image "$IMAGE:$VERSION"
          sudo "$(command -v python3)" scripts/release/check-packages volume "$IMAGE:$VERSION" "$IMAGE:minio"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          path: |
            dist
            images
          if-no-files-found: error
          retention-days: 7

  publish:
    if: github.event_name == 'push'
    needs: [names, test, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      VERSION: ${{ needs.names.outputs.version }}
      IMAGE: ${{ needs.names.outputs.image }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: scripts/package chart --tag "$IMAGE:$VERSION"
      - name: Publish the images
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "images/$architecture.tar"
            docker tag "$IMAGE:$VERSION" "$IMAGE:$VERSION-$architecture"
            docker tag "$IMAGE:minio" "$IMAGE:$VERSION-minio-$architecture"
            docker push "$IMAGE:$VERSION-$architecture"
            docker push "$IMAGE:$VERSION-minio-$architecture"
          done
          docker buildx imagetools create --tag "$IMAGE:$VERSION" --tag "$IMAGE:latest" "$IMAGE:$VERSION"-{amd64,arm64}
          docker buildx imagetools create --tag "$IMAGE:$VERSION-minio" --tag "$IMAGE:minio" "$IMAGE:$VERSION"-minio-{amd64,arm64}
      - name: Publish the chart
        run: |
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          helm push "dist/stonecrop-$VERSION.tgz" "oci://$IMAGE/charts"
      - name: Publish the files
        run: |
          (cd dist && sha256sum stonecrop* > SHA256SUMS)
          cat > notes.md <<END
          * [Changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/v$VERSION/CHANGELOG.md)
          * Image: \`$IMAGE:$VERSION\`
          * Image for volumes that root owns, such as MinIO's: \`$IMAGE:$VERSION-minio\`
          * Helm chart: \`oci://$IMAGE/charts/stonecrop\`
          END
          gh release create "v$VERSION" dist/* --verify-tag --title "Stonecrop $VERSION" --notes-file notes.md
