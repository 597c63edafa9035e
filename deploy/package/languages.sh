#!/usr/bin/env bash
# Writes the packages for tests into a directory: a Python wheel for each binary, the Go module, and a jar and a Node.js
# package with all binaries. So one lock file serves a team with several platforms. examples/testing.sh installs them.
# usage: [PACKAGES="python go java node"] [ADDRESS=HOST/PATH] deploy/package/languages.sh DIRECTORY SYSTEM-ARCH=BINARY...
# The paths of the binaries are absolute.
set -euo pipefail
mkdir -p "$1"
dist=$(cd "$1" && pwd)
binaries=("${@:2}")
cd "$(dirname "$0")/../.."
. deploy/package/common.sh
need_tools
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# add_binaries DIRECTORY copies each binary to SYSTEM-ARCH/chronik there.
add_binaries() {
  local binary
  for binary in "${binaries[@]}"; do
    mkdir -p "$1/${binary%%=*}"
    cp "${binary#*=}" "$1/${binary%%=*}/chronik"
  done
}

package_python() {
  local binary
  for binary in "${binaries[@]}"; do
    deploy/package/notices.sh "${binary#*=}" >"$work/NOTICES.txt"
    go run ./deploy/wheel -binary "${binary#*=}" -notices "$work/NOTICES.txt" \
      -version "$version" -homepage "$homepage" -out "$dist"
  done
}

package_go() {
  mkdir "$work/chroniktest"
  cp LICENSE testkit/go/chroniktest/{go.mod,*.go} "$work/chroniktest"
  rm "$work"/chroniktest/*_test.go
  use_address "$work/chroniktest"
  pack chroniktest "chronik-$version-go.tar.gz"
}

package_java() {
  local classes=$work/java/target/classes name=$dist/chronik-junit-$version file
  mkdir -p "$work/java/src"
  cp testkit/java/pom.xml "$work/java"
  cp -R testkit/java/src/main "$work/java/src"
  use_address "$work/java"
  edit "$work/java/pom.xml" -e 1d -e "s#<version>0\.0\.0<#<version>$version<#" \
    -e "s#</description>#&${homepage:+<url>$homepage</url>}#"
  mvn -q -B -f "$work/java/pom.xml" compile

  add_binaries "$classes/chronik/junit"
  for file in "$classes"/chronik/junit/*/chronik; do
    "${sum[@]}" <"$file" | cut -d ' ' -f 1 >"$file.sha256"
  done
  mkdir "$classes/META-INF"
  cp LICENSE "$classes/META-INF"
  deploy/package/notices.sh "${binaries[@]#*=}" >"$classes/META-INF/NOTICES.txt"
  printf 'Manifest-Version: 1.0\nAutomatic-Module-Name: chronik.junit\n\n' >"$classes/META-INF/MANIFEST.MF"
  rm -f "$name.jar"
  # shellcheck disable=SC2046 # no name has a space
  (cd "$classes" && jar --create --no-manifest --date 1980-01-01T00:00:02Z --file "$name.jar" $(find -- * -type f | sort))
  cp "$work/java/pom.xml" "$name.pom"
}

package_node() {
  mkdir "$work/node" "$work/package"
  cp -R testkit/node/{package.json,package-lock.json,tsconfig.json,src} "$work/node"
  (cd "$work/node" && npm ci --silent --include=dev --ignore-scripts --no-audit --no-fund && node_modules/.bin/tsc)
  cp -R LICENSE "$work"/node/{package.json,lib} "$work/package"
  (cd "$work/package" && npm pkg delete devDependencies && npm pkg set "version=$version" ${homepage:+"homepage=$homepage"})
  add_binaries "$work/package/bin"
  deploy/package/notices.sh "${binaries[@]#*=}" >"$work/package/NOTICES.txt"
  pack package "chronik-$version-node.tgz"
}

for package in $PACKAGES; do "package_$package"; done
