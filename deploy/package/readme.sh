#!/bin/sh
# Prints the README for the packages and the archive. Their users have the binary already, so package/start.md replaces the
# section "Start".
set -eu
cd "$(dirname "$0")"
sed '/^## Start$/,$d' ../../README.md
sed 's|](../../|](|g' start.md
sed '1,/^## Start$/d' ../../README.md | sed -n '/^## /,$p'
