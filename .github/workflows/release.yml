# Builds the archives, the Debian packages and the image of a tag. It publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with: { go-version-file: go.mod }
      - run: make release image-archive
      - uses: actions/upload-artifact@v4
        with:
          name: cdc-relay-${{ github.ref_name }}
          path: |
            bin/release
            bin/image.tar
