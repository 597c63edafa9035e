#!/usr/bin/env bash
# Builds a release into dist, with the Helm chart and the checksums. For each architecture it has:
#   linux    an archive, a .deb, an .rpm, a container image and a Python wheel, all with the same static binary
#   darwin   an archive, a Python wheel, and the container image, which has the binary for Linux
#   windows  a zip with the client commands, only for amd64, which Windows on arm64 runs too
# One more file has the image for all these architectures.
# package/languages.sh adds the packages for tests, and package/common.sh has ADDRESS and the other settings for names.
# The same commit and tools give the same bytes, because no time, path or user of this machine goes in.
# TestFull_Release checks it, and installs the packages. It needs Go, git, tar, gzip, and zip for Windows. It uses only
# options that the tools of macOS have too, but their archives have other bytes.
# usage: [DIST=dist] [SYSTEMS="linux darwin windows"] [ARCHS="amd64 arm64"] [PACKAGES="python go java node"]
#        [ADDRESS=HOST/PATH] deploy/release.sh
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/package/common.sh
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
dist=${DIST:-dist}
targets=
for system in ${SYSTEMS:-linux darwin windows}; do
  for arch in ${ARCHS:-amd64 arm64}; do
    case $system-$arch in
      linux-amd64 | linux-arm64 | darwin-amd64 | darwin-arm64) ;;
      windows-amd64) command -v zip >/dev/null || fail 'Windows needs the program zip; SYSTEMS="linux darwin" leaves it out' ;;
      windows-arm64) continue ;;
      *) fail "no build for $system on $arch: SYSTEMS has linux, darwin or windows, and ARCHS has amd64 or arm64" ;;
    esac
    targets+=" $system-$arch"
  done
done
[ -n "$targets" ] || fail "Windows has only a build for amd64"
built_from=$(inputs)
need_tools
# The environment does not change the binaries. They run on every processor of their architecture.
export CGO_ENABLED=0 GOAMD64=v1 GOARM64=v8.0 GOFLAGS='-trimpath -buildvcs=false' GOEXPERIMENT=
rm -rf "$dist"
mkdir -p "$dist"
dist=$(cd "$dist" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# linux_packages makes the packages of the directory files.
linux_packages() {
  local extra=$work/extra format
  if [ ! -d "$extra" ]; then # the man pages, the shell completions and the unit are the same for every architecture
    mkdir "$extra"
    CHRONIK_PACKAGE_FILES=$extra go test -tags integration -count=1 -vet=off -run '^TestPackageFiles$' ./internal/cli >&2
    gzip -n -9 "$extra"/man/*
    # The packages install the binary into /usr/bin.
    sed 's|/usr/local/bin/|/usr/bin/|' deploy/chronik.service >"$extra/chronik.service"
    settle "$extra"
  fi
  for format in deb rpm; do
    ARCH=$arch VERSION=$version HOMEPAGE=$homepage FILES=$files EXTRA=$extra go run "$nfpm" package --config deploy/package/nfpm.yaml --packager "$format" --target "$dist" >&2
  done
}

# compile SYSTEM ARCH DIRECTORY writes the binary and its notices.
compile() {
  local ldflags='-s -w -buildid='
  # New versions of macOS refuse a program without a UUID. Go makes it from the build id, which is a hash of the inputs.
  [ "$1" != darwin ] || ldflags='-s -w'
  GOOS=$1 GOARCH=$2 go build -ldflags "$ldflags" -o "$3/" ./cmd/chronik
  deploy/package/notices.sh "$3"/chronik* >"$3/NOTICES.txt"
}

# images makes an image for each architecture, which every engine loads, and one for all of them.
images() {
  local arch files one all=()
  local write=(go run -C deploy/image . -version "$version" -name "$image" -homepage "$homepage")
  for arch in ${ARCHS:-amd64 arm64}; do
    files=$work/chronik-$version-linux-$arch
    [ -d "$files" ] || compile linux "$arch" "$files"
    one=(-arch "$arch" -binary "$files/chronik" -notices "$files/NOTICES.txt")
    "${write[@]}" "${one[@]}" -out "$dist/chronik-$version-image-$arch.tar"
    all+=("${one[@]}")
  done
  "${write[@]}" "${all[@]}" -out "$dist/chronik-$version-image.tar"
}

# A packaged Helm chart is an archive of its directory.
cp -R deploy/helm/chronik "$work/"
use_address "$work/chronik"
pack chronik "chronik-$version.tgz"

binaries=()
for target in $targets; do
  system=${target%-*} arch=${target#*-}
  name=chronik-$version-$target
  files=$work/$name
  deploy/package/manual.sh "$files"
  compile "$system" "$arch" "$files"
  if [ "$system" = windows ]; then
    pack "$name" "$name.zip"
    continue
  fi
  pack "$name" "$name.tar.gz"
  binaries+=("$target=$files/chronik")
  [ "$system" != linux ] || linux_packages
done
if [ ${#binaries[@]} -gt 0 ]; then
  images
  deploy/package/languages.sh "$dist" "${binaries[@]}" >&2
fi
(cd "$dist" && "${sum[@]}" -- * >"$work/sums")
tee "$dist/SHA256SUMS" <"$work/sums"
echo "$built_from" >"$dist/.inputs"
