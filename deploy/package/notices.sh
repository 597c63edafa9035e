#!/usr/bin/env bash
# Prints NOTICES.txt: the licences and notices of all that is in the binaries. Each artifact with a binary has this file.
# It fails if a module has no licence file, or if the checkout has another version of it than a binary.
# usage: deploy/package/notices.sh BINARY...
set -euo pipefail
linked=$(go version -m "$@" | awk '$1 == "dep" { print $2, $3 }')
cd "$(dirname "$0")/../.."
# pip runs this script too, where the variables of common.sh may mean something else.
export LC_ALL=C
fail() { echo "release: $*" >&2; exit 1; }
[ -n "$linked" ] || fail "the binaries name no Go modules"

# section TITLE prints its input below a title.
section() {
  printf '\n======== %s ========\n\n' "$1"
  cat
}

# texts NAME DIRECTORY [OPTION...] prints the licence files. Those in subdirectories belong to code that was copied there.
texts() {
  local files file
  files=$(cd "$2" && find . "${@:3}" -type f -size +0 | sort |
    grep -iE '/((un)?licen[cs]e|copying|copyright|notice|patents)([._-][^/]*)?$' | grep -v '\.go$') || true
  grep -qiE '^\./((un)?licen[cs]e|copying)[^/]*$' <<<"$files" || fail "$1 has no licence file"
  while read -r file; do section "$1: ${file#./}" <"$2/$file"; done <<<"$files"
}

echo "The licences and notices of Chronik, and of the software that it contains."
section Chronik <LICENSE
section "The web console's libraries and fonts" <internal/server/console/dist/licenses.txt

# Some distributions move Go's licence out of GOROOT. The modules of the Go project have the same files.
runtime=$(go env GOROOT)
[ -f "$runtime/LICENSE" ] || runtime=$(go list -m -f '{{.Dir}}' golang.org/x/sys)
texts "Go's runtime and standard library" "$runtime" -maxdepth 1

cut -d ' ' -f 1 <<<"$linked" | sort -u | xargs go list -m -f '{{.Path}} {{.Version}} {{.Dir}}' | while read -r path tag dir; do
  grep -qxF "$path $tag" <<<"$linked" || fail "the checkout has $path $tag, but the binaries have another version"
  [ -n "$dir" ] || fail "the sources of $path are missing: run 'go mod download'"
  texts "$path $tag" "$dir"
done

# The modules that have these lists do not name their licence.
section "Lists from Mozilla" <<'END'
golang.org/x/net has the Public Suffix List (https://publicsuffix.org/list/). The container image also has the CA
certificates of NSS (https://wiki.mozilla.org/CA). Both have the Mozilla Public License 2.0 (https://mozilla.org/MPL/2.0/).
END
