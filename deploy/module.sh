#!/usr/bin/env bash
# Gives the Go module the path ADDRESS, in go.mod and in each file that names one of its packages. Commit the result.
# 'go install ADDRESS/cmd/chronik@vVERSION' needs that path in the tagged commit.
# usage: ADDRESS=HOST/PATH deploy/module.sh
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/package/common.sh
[ -n "$homepage" ] || fail "ADDRESS is missing: want the project's public address, as HOST/PATH"
[ -z "$(git status --porcelain)" ] || fail "the checkout has changes"

old=$(main_module)
old=${old//./\\.}
package="(^|[^A-Za-z0-9_./-])$old/(cmd|deploy|docs|internal|test|\.\.\.|\")"
# The chart's annotations only begin like a package.
git grep -IlE -e "$package" -e "^module $old\$" -- . ':!deploy/helm' | while read -r file; do
  edit "$file" -e "s#$package#\1$ADDRESS/\2#g"
  [ "${file##*/}" != go.mod ] || edit "$file" -e "s#^(module |replace |[[:blank:]])$old( |\$)#\1$ADDRESS\2#"
done
echo "the module is $(main_module): commit the changes"
