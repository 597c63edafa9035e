#!/usr/bin/env bash
# Writes all files of a release archive except the binary into a directory: the manual, the examples and the files for
# deployment. TestArchiveManual checks the result.
# usage: deploy/package/manual.sh DIRECTORY
set -euo pipefail
mkdir -p "$1/deploy"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
. deploy/package/common.sh

deploy/package/readme.sh >"$out/README.md"
cp -R CHANGELOG.md LICENSE SECURITY.md docs "$out/"
rm "$out/docs/embed.go"
cp -RL deploy/{chronik.toml,chronik.service,grafana.json,alerts.yaml,compose*.yaml,kubernetes.yaml,helm} "$out/deploy/"

# Git tells the examples from their build products. An export of the source has no repository. The scripts only test the manual.
{ git ls-files examples 2>/dev/null | grep . || find examples -type f; } | grep -v '\.sh$' | while read -r file; do
  mkdir -p "$out/${file%/*}"
  cp "$file" "$out/$file"
done

use_address "$out"

# A link to a file that only a checkout has becomes text with the file's path. A link that is dead in the checkout too
# stays, so that the test finds it.
(cd "$out" && find . -name '*.md') | while read -r page; do
  { grep -o '](\([^):#]\{1,\}\)[#)]' "$out/$page" || true; } | sed 's/^](//; s/.$//' | sort -u | while read -r link; do
    target=${page%/*}/$link
    if [ -e "$out/$target" ] || [ ! -e "$target" ]; then continue; fi
    path=$(cd "$(dirname "$target")" && pwd)/$(basename "$target")
    # The text of a link may span lines, so the whole page is one pattern space.
    sed -E -e ':all' -e '$!{N' -e 'ball' -e '}' \
      -e "s|\[([^][]*)\]\(${link//./\\.}(#[^)]*)?\)|\1 (\`${path#"$PWD"/}\` in the source)|g" "$out/$page" >"$out/$page.new"
    mv "$out/$page.new" "$out/$page"
  done
done
