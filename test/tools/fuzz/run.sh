#!/usr/bin/env bash
# Runs every fuzz target. Each package is compiled once, and PARALLEL targets run at a time.
# Decoders of wire frames, batches, raftlog files and segment files run for TIME, the others for TIME_OF_OTHERS.
# Minimising is kept short, because it would take most of the time where goroutines make coverage vary.
# The go command's cache keeps inputs that reach new code, as with 'go test -fuzz'.
# usage: [PARALLEL=2] [ONLY=REGEXP] [SAMPLE=N SEED=TEXT] run.sh TIME [TIME_OF_OTHERS]
# ONLY selects among lines such as "internal/security/sasl FuzzScram". SAMPLE takes N of them, which SEED chooses.
set -uo pipefail
cd "$(dirname "$0")/../../.."
export time=${1:-30s}
export decoders='internal/(server/wire|storage/record|raft/raftlog|storage/segment)'
export others=${2:-$time}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cache=$(go env GOCACHE)/fuzz/$(go list -m)
export work cache

run() { # run PACKAGE TARGET
  local pkg=$1 target=$2 bin t began=$SECONDS log="$work/${1//\//_}.$2" verdict=ok note= rc execs
  bin="$work/${pkg//\//_}.test"
  [[ $pkg =~ ^$decoders$ ]] && t=$time || t=$others
  (cd "$pkg" && "$bin" -test.run '^$' -test.fuzz "^$target\$" -test.fuzztime "$t" -test.parallel 1 \
    -test.fuzzminimizetime 20x -test.fuzzcachedir "$cache/$pkg") >"$log" 2>&1
  rc=$?
  # The fuzzing engine sometimes reports its own time limit as an error, without a failing input.
  if [ $rc -ne 0 ] && grep -q 'context deadline exceeded' "$log" && ! grep -q 'Failing input' "$log"; then
    note=" (ended by the engine's time limit)"
  elif [ $rc -ne 0 ]; then
    verdict=FAIL
  fi
  execs=$(grep -oE 'execs: [0-9]+' "$log" | tail -n 1 | grep -oE '[0-9]+')
  printf '%-4s %s %s %ss: %s execs%s\n' "$verdict" "$pkg" "$target" $((SECONDS - began)) "${execs:-0}" "$note"
  [ $verdict = ok ] || tail -n 60 "$log"
  [ $verdict = ok ]
}
export -f run

targets=$work/targets
git ls-files '*_test.go' | xargs grep -oE '^func Fuzz[A-Za-z0-9_]+' | sed 's/func //' |
  while IFS=: read -r file target; do echo "$(dirname "$file") $target"; done |
  grep -E "${ONLY:-.}" >"$targets"
if [ -n "${SAMPLE:-}" ]; then
  while read -r line; do echo "$(git hash-object --stdin <<<"$SEED $line") $line"; done <"$targets" |
    sort | cut -d' ' -f2- | sed -n "1,${SAMPLE}p" >"$work/sample"
  targets=$work/sample
fi
cut -d' ' -f1 "$targets" | sort -u >"$work/packages"
while read -r pkg; do
  go test -tags integration -c -fuzz=. -o "$work/${pkg//\//_}.test" "./$pkg" || exit 1
done <"$work/packages"
# The targets that run longest start first.
{ grep -E "^$decoders " "$targets"; grep -vE "^$decoders " "$targets"; } |
  xargs -P "${PARALLEL:-2}" -L 1 bash -c 'out=$(run "$@"); rc=$?; echo "$out"; [ $rc -eq 0 ] || touch "$work/failed.${1//\//_}.$2"' _
total=$(wc -l <"$targets")
failed=$(find "$work" -name 'failed.*' | wc -l)
echo "fuzz: $((total - failed)) passed, $failed failed"
[ "$failed" -eq 0 ]
