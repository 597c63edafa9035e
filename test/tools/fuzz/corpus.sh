#!/usr/bin/env bash
# Adds inputs to testdata/corpus/FuzzName.txt, where 'go test' runs them and fuzzing begins with them.
# Inputs with which a target has failed move there from testdata/fuzz, whatever their size.
# The fuzzer's cache has inputs that reached new code. The smallest of them, up to 2 KiB, fill the file to EACH lines.
# No line is removed or added twice. It prints the number of inputs of all targets.
# usage: corpus.sh [CACHE] [EACH]
set -euo pipefail
cd "$(dirname "$0")/../../.."
export LC_ALL=C
cache=${1:-$(go env GOCACHE)/fuzz/$(go list -m)}
each=${2:-100}

add() { # add INPUT CORPUS: the first line of an input is its version, and each other line is an argument
  local line
  line=$(sed '1d; /^$/d' "$1" | paste -s)
  grep -qxFf <(printf '%s\n' "$line") <(sed 's|\t//.*||' "$2") || printf '%s\n' "$line" >>"$2"
}

total=0
while IFS=: read -r file target; do
  pkg=$(dirname "$file")
  corpus=$pkg/testdata/corpus/$target.txt failed=$pkg/testdata/fuzz/$target found=$cache/$pkg/$target
  mkdir -p "$pkg/testdata/corpus"
  touch "$corpus"
  [ -z "$(tail -c 1 "$corpus")" ] || echo >>"$corpus"
  if [ -d "$failed" ]; then
    for input in "$failed"/*; do
      [ -f "$input" ] || continue
      add "$input" "$corpus"
      rm "$input"
    done
    rmdir -p --ignore-fail-on-non-empty "$failed"
  fi
  if [ -d "$found" ]; then
    while read -r _ name && [ "$(wc -l <"$corpus")" -lt "$each" ]; do
      add "$found/$name" "$corpus"
    done < <(find "$found" -type f -size -2049c -printf '%s %f\n' | sort -n)
  fi
  total=$((total + $(wc -l <"$corpus")))
done < <(git ls-files '*_test.go' | xargs grep -oE '^func Fuzz[A-Za-z0-9_]+' | sed 's/func //')
echo "$total inputs"
