# Builds and publishes what `make release` has tagged. Each job may run again: the same tag gives the same artifacts.
name: Release
on:
  push:
    tags: ["v*"]
permissions: {}
defaults:
  run:
    shell: bash  # with pipefail
jobs:
  test:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7.0.0
        with:
          python-version: "3.15"
      - name: Build the wheel and the source distribution
        run: |
          grep -qx "version = \"${GITHUB_REF_NAME#v}\"" pyproject.toml
          make dist
      - name: Take the notes from the changelog
        run: python3 -m tools.changelog "${GITHUB_REF_NAME#v}" > notes.md
      - uses: actions/upload-artifact@v7.0.0
        with:
          name: packages
          path: dist
      - uses: actions/upload-artifact@v7.0.0
        with:
          name: notes
          path: notes.md

  images:
    needs: [test, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read
      packages: write
    outputs:
      base: ${{ steps.push.outputs.base }}
      registry: ${{ steps.push.outputs.registry }}
      pinned: ${{ steps.push.outputs.pinned }}
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7.0.0
        with:
          python-version: "3.15"
      - uses: docker/setup-qemu-action@v4.2.0
      - uses: docker/setup-buildx-action@v4.3.0
      - uses: docker/login-action@v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Build the images for both architectures, and push them
        id: push
        run: |
          pinned() {
            digest=$(docker buildx imagetools inspect "$1" --format '{{.Manifest.Digest}}') && echo "$1@$digest"
          }
          registry=$(sed -n 's/^  registry: //p' deploy/chart/values.yaml)
          python=$(sed -n 's/^ARG PYTHON=//p' deploy/images/Dockerfile)
          debian=$(sed -n 's/^ARG DEBIAN=//p' deploy/images/Dockerfile)
          base=$(pinned "docker.io/library/python:$python-slim-$debian")
          make images DOCKER='docker buildx' IMAGES="$registry" SOURCE="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            BUILD_ARGS="--platform linux/amd64,linux/arm64 --build-arg BASE=$base --provenance=false \
              --output type=image,push=true,rewrite-timestamp=true"
          full=$(pinned "$registry/konductor:${GITHUB_REF_NAME#v}")
          slim=$(pinned "$registry/konductor-slim:${GITHUB_REF_NAME#v}")
          redis=$(pinned "$(sed -n 's/^  image: //p' deploy/chart/values.yaml)")
          echo "base=$base" >> "$GITHUB_OUTPUT"
          echo "registry=$registry" >> "$GITHUB_OUTPUT"
          echo "pinned=$full $slim $redis" >> "$GITHUB_OUTPUT"

  signatures:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      attestations: write
      id-token: write
      packages: write
    strategy:
      matrix:
        image: [koncli, konductor, konductor-slim]
    steps:
      - uses: sigstore/cosign-installer@v4.1.2
      - uses: docker/login-action@v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Sign the image
        id: sign
        env:
          IMAGE: ${{ needs.images.outputs.registry }}/${{ matrix.image }}
        run: |
          digest=$(docker buildx imagetools inspect "$IMAGE:${GITHUB_REF_NAME#v}" --format '{{.Manifest.Digest}}')
          cosign sign --yes "$IMAGE@$digest"
          echo "image=$IMAGE" >> "$GITHUB_OUTPUT"
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
      - uses: anchore/sbom-action@v0.24.0
        with:
          image: ${{ steps.sign.outputs.image }}@${{ steps.sign.outputs.digest }}
          output-file: ${{ matrix.image }}.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - uses: actions/upload-artifact@v7.0.0
        with:
          name: contents-of-${{ matrix.image }}
          path: ${{ matrix.image }}.spdx.json
      - uses: actions/attest@v4.2.2
        with:
          subject-name: ${{ steps.sign.outputs.image }}
          subject-digest: ${{ steps.sign.outputs.digest }}
          push-to-registry: true
          create-storage-record: false
      - uses: actions/attest@v4.2.2
        with:
          subject-name: ${{ steps.sign.outputs.image }}
          subject-digest: ${{ steps.sign.outputs.digest }}
          sbom-path: ${{ matrix.image }}.spdx.json
          push-to-registry: true
          create-storage-record: false

  chart:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@v7.0.1
        with:
          persist-credentials: false
      - uses: sigstore/cosign-installer@v4.1.2
      - uses: docker/login-action@v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Push the chart, which names its images by digest, and sign it
        env:
          CHARTS: ${{ needs.images.outputs.registry }}/charts
          PINNED: ${{ needs.images.outputs.pinned }}
        run: |
          make chart PINNED="$PINNED"
          helm push dist/konductor-*.tgz "oci://$CHARTS" --registry-config ~/.docker/config.json 2>&1 | tee pushed
          cosign sign --yes "$CHARTS/konductor@$(sed -n 's/^Digest: //p' pushed)"
      - uses: actions/upload-artifact@v7.0.0
        with:
          name: chart
          path: dist/konductor-*.tgz

  # PyPI trusts this workflow with the environment "pypi": https://docs.pypi.org/trusted-publishers/
  pypi:
    needs: [signatures, chart]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8.0.1
        with:
          name: packages
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          skip-existing: true

  release:
    needs: [images, pypi]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v8.0.1
        with:
          path: assets
          merge-multiple: true
      - uses: actions/attest@v4.2.2
        with:
          subject-path: |
            assets/*.whl
            assets/*.tar.gz
            assets/*.tgz
      - name: Make the release's page
        env:
          BASE: ${{ needs.images.outputs.base }}
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
        run: |
          mv assets/notes.md .
          printf '\nThe images are built from `%s`.\n' "$BASE" >> notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Konductor ${GITHUB_REF_NAME#v}" \
            --notes-file notes.md assets/*
