# docs/internals/releasing.md explains the variables and the secrets. npm trusts this file by its name.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
env:
  ADDRESS: ${{ vars.ADDRESS }}
  IMAGE_NAME: ${{ vars.IMAGE_NAME }}
  MAVEN_GROUP: ${{ vars.MAVEN_GROUP }}
  NPM_NAME: ${{ vars.NPM_NAME }}
  PYPI_NAME: ${{ vars.PYPI_NAME }}
jobs:
  check:
    uses: ./.github/workflows/check.yml
  build:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod, cache: false}
      - uses: actions/setup-node@v7
        with: {node-version: 26}
      - uses: actions/setup-java@v6
        with: {distribution: temurin, java-version: 25}
      - run: make release
      - uses: actions/upload-artifact@v7
        with: {name: dist, path: dist, include-hidden-files: true, compression-level: 0}
  # A second run of this job gets the same files.
  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 120
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod, cache: false}
      - uses: actions/setup-node@v7
        with: {node-version: 26}
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - run: make publish
        env:
          CHART_PATH: ${{ vars.CHART_PATH }}
          GH_TOKEN: ${{ github.token }}
          IMAGE_USER: ${{ vars.IMAGE_USER }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN }}
          MAVEN_URL: ${{ vars.MAVEN_URL }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          PYPI_TOKEN: ${{ secrets.PYPI_TOKEN }}
