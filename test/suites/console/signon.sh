#!/usr/bin/env bash
# Installs and compiles the OIDC provider of TestSingleSignOn, and runs its arguments with it.
set -euo pipefail
cd "$(dirname "$0")"
for program in chromium nginx npm; do
  command -v "$program" >/dev/null || { echo "the test of single sign-on needs $program" >&2; exit 1; }
done

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
npm install --prefix "$dir" --ignore-scripts --no-audit --no-fund \
  oidc-provider@9.16.1 @types/oidc-provider@9.16.1 @types/node@26.6.12 typescript@7.1.2
cp testdata/provider.mts "$dir"
(cd "$dir" && node_modules/.bin/tsc --strict --skipLibCheck --module nodenext --types node provider.mts)

cd ../../..
CHRONIK_TEST_OIDC_PROVIDER=$dir/provider.mjs "$@"
