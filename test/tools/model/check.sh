#!/usr/bin/env bash
# Checks all states of each model, and that each of its deliberate breaks violates an assertion. It needs spin and cc.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$(dirname "$0")"/*.pml "$work"
cd "$work"

search() { spin "$@" -a "$model" && cc -w -DSAFETY -o pan pan.c && ./pan -b -n -w22 >result; }
fail() { cat result; echo "$1"; exit 1; }

for model in *.pml; do
  search
  grep -q 'errors: 0' result && ! grep -q 'not completed' result || fail "$model violates a rule"
  grep 'states, stored' result

  for name in $(sed -n 's/^#ifdef //p' "$model"); do
    search "-D$name"
    grep -q 'assertion violated' result && ! grep -q 'invalid array index' result || fail "$name is not noticed"
    echo "$name is noticed"
  done
done
