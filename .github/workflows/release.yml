# Publishes the packages and images of a tag. docs/develop/releasing.md has the steps around it.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency: release-${{ github.ref_name }}

defaults:
  run:
    # Only a named shell fails when the first command of a pipe does.
    shell: bash

jobs:
  notes:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      version: ${{ steps.version.outputs.version }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        id: version
        run: |
          version=$(grep -m1 '^version = ' Cargo.toml | cut -d'"' -f2)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version. Tag the commit that has the new version."
            exit 1
          fi
          echo "version=$version" >>"$GITHUB_OUTPUT"
      - name: Take the notes from the changelog
        env:
          VERSION: ${{ steps.version.outputs.version }}
        run: |
          # The page of a release is outside the tree, so relative links would lead nowhere.
          tree=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          awk -v heading="## $VERSION" '/^## / { inside = ($0 == heading); next } inside' CHANGELOG.md |
            sed -E -e 's|\]\(#|](CHANGELOG.md#|g' -e "s|\]\(([^):]+)\)|]($tree/\1)|g" >notes.md
          if ! grep -q '[^[:space:]]' notes.md; then
            echo "::error::CHANGELOG.md has no text under the heading '## $VERSION'. Write it, and tag that commit."
            exit 1
          fi
      - uses: actions/upload-artifact@v7
        with:
          name: notes
          path: notes.md

  gate:
    needs: notes
    uses: ./.github/workflows/gate.yml

  build:
    needs: notes
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
      VERSION: ${{ needs.notes.outputs.version }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Make the packages on Debian 12, whose C library is the oldest that they run with
        run: |
          docker run --rm --user "$(id -u):$(id -g)" --volume "$PWD:/build" --workdir /build rust:1.100-bookworm cargo xtask dist
          cd target/packages
          sha256sum --check SHA256SUMS
          # Each architecture has its own list of crates, and the release has one list of checksums for all.
          mv "phalanx-$VERSION.cdx.json" "phalanx-$VERSION-linux-$ARCHITECTURE.cdx.json"
          rm SHA256SUMS
      - name: Make the image with the program of the packages
        run: |
          name=phalanx-$VERSION-linux-$ARCHITECTURE
          tar --extract --file "target/packages/$name.tar.gz" --directory "$RUNNER_TEMP"
          docker build --build-context "build=$RUNNER_TEMP/$name" --tag "phalanx:$VERSION" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
            --label "org.opencontainers.image.revision=$GITHUB_SHA" \
            --label "org.opencontainers.image.version=$VERSION" .
          docker save "phalanx:$VERSION" | gzip --no-name >"target/packages/phalanx-$VERSION-image-$ARCHITECTURE.tar.gz"
      - name: Run a cluster in the image
        run: |
          diff <(docker run --rm "phalanx:$VERSION" version 2>&1 | sort) <(printf '%s\n' "commit ${GITHUB_SHA:0:7}" "phalanx $VERSION")
          .ci/in-wall-time docker run --rm --init "phalanx:$VERSION" devnet --ceremony --signer mixed --slots 6
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.architecture }}
          path: target/packages/

  # The only job that may write. It has no checkout, and runs nothing that the others have built.
  publish:
    needs: [notes, gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
      # These two sign and store the provenance.
      id-token: write
      attestations: write
    env:
      GH_REPO: ${{ github.repository }}
      GH_TOKEN: ${{ github.token }}
      VERSION: ${{ needs.notes.outputs.version }}
    steps:
      - name: Refuse to replace a release
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            echo "::error::The release $GITHUB_REF_NAME exists. If it is a draft, delete it. Otherwise release a new version."
            exit 1
          fi
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - name: Push the images
        id: image
        run: |
          # Registries take no capitals.
          image=ghcr.io/${GITHUB_REPOSITORY,,}:$VERSION
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "phalanx-$VERSION-image-$architecture.tar.gz"
            docker tag "phalanx:$VERSION" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest)
          printf '\n%s\n' "The image for amd64 and arm64 is \`$image@$digest\`." >>notes.md
          printf '%s\n' "name=${image%:*}" "digest=$digest" >>"$GITHUB_OUTPUT"
      - name: Sign the provenance of the image
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.image.outputs.name }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - name: Sign the provenance of the files
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@v3
        with:
          subject-path: phalanx*
      - name: Publish the files with their checksums
        run: |
          sha256sum phalanx* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Phalanx $VERSION" --notes-file notes.md phalanx* SHA256SUMS
