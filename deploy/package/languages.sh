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
      -name "${PYPI_NAME:-}" -version "$version" -homepage "$homepage" -out "$dist"
  done
}

package_go() {
  mkdir "$work/chroniktest"
  cp LICENSE testkit/go/chroniktest/{go.mod,*.go} "$work/chroniktest"
  rm "$work"/chroniktest/*_test.go
  use_address "$work/chroniktest"
  pack chroniktest "chronik-$version-go.tar.gz"
}

# pack_jar DIRECTORY JAR makes a jar of a directory and the licence.
pack_jar() {
  mkdir -p "$1/META-INF"
  cp LICENSE "$1/META-INF"
  rm -f "$2"
  # shellcheck disable=SC2046 # no name has a space
  (cd "$1" && jar --create --no-manifest --date 1980-01-01T00:00:02Z --file "$2" $(find -- * -type f | sort))
}

package_java() {
  local classes=$work/java/target/classes name=$dist/chronik-junit-$version file
  local links="<url>$homepage</url><scm><url>$homepage</url><connection>scm:git:$homepage.git</connection></scm>"
  mkdir -p "$work/java/src"
  cp testkit/java/pom.xml "$work/java"
  cp -R testkit/java/src/main "$work/java/src"
  use_address "$work/java"
  edit "$work/java/pom.xml" -e 1d -e "s#<version>0\.0\.0<#<version>$version<#" \
    -e "s#</description>#&${homepage:+$links}#" -e "s#developers</name>#&${homepage:+<url>$homepage</url>}#"
  mvn -q -B -f "$work/java/pom.xml" compile ${MAVEN_GROUP:+javadoc:javadoc-no-fork}

  add_binaries "$classes/chronik/junit"
  for file in "$classes"/chronik/junit/*/chronik; do
    "${sum[@]}" <"$file" | cut -d ' ' -f 1 >"$file.sha256"
  done
  mkdir "$classes/META-INF"
  deploy/package/notices.sh "${binaries[@]#*=}" >"$classes/META-INF/NOTICES.txt"
  printf 'Manifest-Version: 1.0\nAutomatic-Module-Name: chronik.junit\n\n' >"$classes/META-INF/MANIFEST.MF"
  pack_jar "$classes" "$name.jar"
  cp "$work/java/pom.xml" "$name.pom"

  if [ -n "${MAVEN_GROUP:-}" ]; then # only Maven Central needs these
    pack_jar "$work/java/src/main/java" "$name-sources.jar"
    pack_jar "$work/java/target/reports/apidocs" "$name-javadoc.jar"
  fi
}

package_node() {
  mkdir "$work/node" "$work/package"
  cp -R testkit/node/{package.json,package-lock.json,tsconfig.json,src} "$work/node"
  (cd "$work/node" && npm ci --silent --include=dev --ignore-scripts --no-audit --no-fund && node_modules/.bin/tsc)
  cp -R LICENSE testkit/node/{README.md,chronik.sh} "$work"/node/{package.json,lib} "$work/package"
  (cd "$work/package" && npm pkg delete devDependencies && npm pkg set "version=$version" ${homepage:+"homepage=$homepage"})
  if [ -n "${NPM_NAME:-}" ]; then
    (cd "$work/package" && npm pkg delete private &&
      npm pkg set "name=$NPM_NAME" repository.type=git "repository.url=git+$homepage.git")
    echo "Its examples import \`chronik\`, so install with \`npm install --save-dev chronik@npm:$NPM_NAME\`." \
      >>"$work/package/README.md"
  fi
  add_binaries "$work/package/bin"
  deploy/package/notices.sh "${binaries[@]#*=}" >"$work/package/NOTICES.txt"
  pack package "chronik-$version-node.tgz"
}

for package in $PACKAGES; do "package_$package"; done
