# docs/internals/releasing.md explains the variables and the secrets.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  check:
    uses: ./.github/workflows/check.yml
  release:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 120
    permissions:
      contents: write
    env:
      ADDRESS: ${{ vars.ADDRESS }}
      IMAGE_NAME: ${{ vars.IMAGE_NAME }}
      MAVEN_GROUP: ${{ vars.MAVEN_GROUP }}
      NPM_NAME: ${{ vars.NPM_NAME }}
      PYPI_NAME: ${{ vars.PYPI_NAME }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod, cache: false}
      - uses: actions/setup-node@v5
        with: {node-version: 24}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: 17}
      - run: make release
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
          IMAGE_USER: ${{ vars.IMAGE_USER }}
          IMAGE_TOKEN: ${{ secrets.IMAGE_TOKEN }}
          MAVEN_URL: ${{ vars.MAVEN_URL }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
          PYPI_TOKEN: ${{ secrets.PYPI_TOKEN }}
