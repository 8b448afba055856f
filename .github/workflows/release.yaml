# Publishes the images, the Helm chart and the archives of a version. Push a tag such as v0.1.0 to start it.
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
  # All names come from the repository in which the workflow runs. Registries only accept lower case.
  names:
    runs-on: ubuntu-24.04
    outputs:
      image: ${{ steps.names.outputs.image }}
      charts: ${{ steps.names.outputs.charts }}
      version: ${{ steps.names.outputs.version }}
    steps:
      - id: names
        name: Derive the names
        run: |
          {
            echo "image=ghcr.io/${GITHUB_REPOSITORY,,}"
            echo "charts=ghcr.io/${GITHUB_REPOSITORY,,}/charts"
            echo "version=${GITHUB_REF_NAME#v}"
          } >>"$GITHUB_OUTPUT"

  # Both images for each architecture, built on a machine of that architecture.
  image:
    needs: names
    strategy:
      matrix:
        stage: [controller, pipeline]
        architecture: [amd64, arm64]
        include:
          - { stage: controller, path: "" }
          - { stage: pipeline, path: /pipeline }
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    permissions: { contents: read, packages: write }
    steps:
      - uses: actions/checkout@v5
      - name: Check the version
        run: |
          grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "$GITHUB_REF_NAME is not the version in Cargo.toml" >&2; exit 1; }
      - uses: docker/login-action@v3
        with: { registry: ghcr.io, username: "${{ github.actor }}", password: "${{ github.token }}" }
      - uses: docker/setup-buildx-action@v3
      - id: build
        uses: docker/build-push-action@v6
        with:
          context: .
          file: deploy/Dockerfile
          target: ${{ matrix.stage }}
          build-args: |
            SOLAR_BUILD_COMMIT=${{ github.sha }}
            SOLAR_BUILD_IMAGE=${{ needs.names.outputs.image }}:${{ needs.names.outputs.version }}
            SOLAR_BUILD_PIPELINE_IMAGE=${{ needs.names.outputs.image }}/pipeline:${{ needs.names.outputs.version }}
          platforms: linux/${{ matrix.architecture }}
          outputs: type=image,name=${{ needs.names.outputs.image }}${{ matrix.path }},push-by-digest=true,name-canonical=true,push=true
          provenance: mode=max
          sbom: true
      - name: Keep the digest
        env: { DIGEST: "${{ steps.build.outputs.digest }}", STAGE: "${{ matrix.stage }}" }
        run: mkdir -p "digests/$STAGE" && touch "digests/$STAGE/${DIGEST#sha256:}"
      - uses: actions/upload-artifact@v4
        with: { name: "digest-${{ matrix.stage }}-${{ matrix.architecture }}", path: digests }

  # The archives contain the whole program, with `dev`. Ubuntu 22.04 has a C library that most distributions can use.
  archive:
    needs: [names, image]
    strategy:
      matrix:
        include:
          - { target: linux-amd64, runner: ubuntu-22.04 }
          - { target: linux-arm64, runner: ubuntu-22.04-arm }
          - { target: macos-arm64, runner: macos-15 }
          - { target: macos-amd64, runner: macos-15-intel }
    runs-on: ${{ matrix.runner }}
    permissions: { contents: read, id-token: write, attestations: write }
    steps:
      - uses: actions/checkout@v5
      - run: cargo build --profile dist --locked --package solar-controller --features otlp
        env:
          SOLAR_BUILD_COMMIT: ${{ github.sha }}
          SOLAR_BUILD_IMAGE: ${{ needs.names.outputs.image }}:${{ needs.names.outputs.version }}
          SOLAR_BUILD_PIPELINE_IMAGE: ${{ needs.names.outputs.image }}/pipeline:${{ needs.names.outputs.version }}
      - name: Pack the program
        env: { TARGET: "${{ matrix.target }}" }
        run: |
          name=solar-controller-${GITHUB_REF_NAME#v}-$TARGET
          mkdir -p "dist/$name"
          cp target/dist/solar-controller LICENSE README.md "dist/$name"
          tar -C dist -czf "dist/$name.tar.gz" "$name"
          rm -r "dist/${name:?}"
          # macOS may lack sha256sum, and Linux shasum.
          sum() { if command -v sha256sum >/dev/null; then sha256sum "$1"; else shasum -a 256 "$1"; fi; }
          (cd dist && sum "$name.tar.gz" >"$name.tar.gz.sha256")
      - uses: actions/attest-build-provenance@v3
        with: { subject-path: dist/*.tar.gz }
      - uses: actions/upload-artifact@v4
        with: { name: "archive-${{ matrix.target }}", path: dist }

  publish:
    needs: [names, image, archive]
    env:
      IMAGE: ${{ needs.names.outputs.image }}
      CHARTS: ${{ needs.names.outputs.charts }}
    runs-on: ubuntu-24.04
    permissions: { contents: write, packages: write, id-token: write }
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with: { pattern: digest-*, path: digests, merge-multiple: true }
      - uses: actions/download-artifact@v5
        with: { pattern: archive-*, path: dist, merge-multiple: true }
      - uses: docker/login-action@v3
        with: { registry: ghcr.io, username: "${{ github.actor }}", password: "${{ github.token }}" }
      - uses: sigstore/cosign-installer@v3
      - name: Publish and sign the images
        run: |
          publish() { # stage repository
            local tag=$2:${GITHUB_REF_NAME#v} parts=() file digest
            for file in "digests/$1"/*; do parts+=("$2@sha256:${file##*/}"); done
            docker buildx imagetools create -t "$tag" "${parts[@]}"
            digest=$(docker buildx imagetools inspect "$tag" --format '{{.Manifest.Digest}}')
            cosign sign --yes --recursive "$2@$digest"
          }
          publish controller "$IMAGE"
          publish pipeline "$IMAGE/pipeline"
      - name: Point the chart at the image and the runbooks
        run: |
          sed -i -e "s|^  repository: solar-controller$|  repository: $IMAGE|" \
            -e "s|^  runbookBaseURL: .*|  runbookBaseURL: $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs|" \
            deploy/helm/solar-controller/values.yaml
      - name: Publish and sign the chart
        run: |
          helm package deploy/helm/solar-controller --destination chart
          helm push chart/*.tgz "oci://$CHARTS" 2>&1 | tee pushed
          cosign sign --yes "$CHARTS/solar-controller@$(sed -n 's/^Digest: //p' pushed)"
      - name: Publish the archives
        env: { GH_TOKEN: "${{ github.token }}" }
        run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --generate-notes
