#!/usr/bin/env bash
# Builds a release for Linux into dist: for each architecture an archive, a .deb, an .rpm and a container image, all with the
# same static binary, and the checksums. The same commit and Go version give the same bytes, because no time, path, user or
# build id of this machine goes in. TestNightlyRelease checks it, and installs the packages.
# usage: [DIST=dist] [ARCHS="amd64 arm64"] deploy/release.sh
set -euo pipefail
cd "$(dirname "$0")/.."
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
dist=${DIST:-dist}
version=$(sed -n 's/^const version = "\(.*\)"$/\1/p' internal/cli/version.go)
[ -n "$version" ] || { echo "release: no version in internal/cli/version.go" >&2; exit 1; }
# The time stamp of all files is the time of the commit.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}
# The environment does not change the binaries. They run on every processor of their architecture.
export CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOFLAGS='-trimpath -buildvcs=false' GOEXPERIMENT=
rm -rf "$dist"
mkdir -p "$dist"
extra=$(mktemp -d)
trap 'rm -rf "$extra"' EXIT

# settle DIRECTORY gives all files the same modes and time stamps on every machine.
settle() {
  chmod -R u=rwX,go=rX "$1"
  find "$1" -exec touch --no-dereference --date="@$SOURCE_DATE_EPOCH" {} +
}

# The man pages, the shell completions and the unit are the same for every architecture.
CHRONIK_PACKAGE_FILES=$extra go test -count=1 -vet=off -run '^TestPackageFiles$' ./internal/cli >&2
gzip --no-name --best "$extra"/man/*
# The packages install the binary into /usr/bin.
sed 's|/usr/local/bin/|/usr/bin/|' deploy/chronik.service >"$extra/chronik.service"
settle "$extra"

for arch in ${ARCHS:-amd64 arm64}; do
  name=chronik-$version-linux-$arch
  files=$dist/$name
  mkdir -p "$files/deploy"
  GOOS=linux GOARCH=$arch go build -ldflags '-s -w -buildid=' -o "$files/chronik" ./cmd/chronik
  deploy/package/readme.sh >"$files/README.md"
  cp -R CHANGELOG.md LICENSE SECURITY.md docs "$files/"
  cp deploy/{chronik.toml,chronik.service,grafana.json,alerts.yaml,compose.yaml,kubernetes.yaml} "$files/deploy/"
  settle "$files"
  tar --create --directory "$dist" --sort=name --format=ustar --owner=0 --group=0 --numeric-owner "$name" |
    gzip --no-name --best >"$files.tar.gz"
  for format in deb rpm; do
    ARCH=$arch VERSION=$version FILES=$files EXTRA=$extra go run "$nfpm" package --config deploy/package/nfpm.yaml --packager "$format" --target "$dist" >&2
  done
  go run ./deploy/image -binary "$files/chronik" -arch "$arch" -version "$version" -out "$dist/chronik-$version-image-$arch.tar"
  rm -r "${files:?}"
done
(cd "$dist" && sha256sum -- *.tar.gz *.deb *.rpm *.tar >SHA256SUMS && cat SHA256SUMS)
