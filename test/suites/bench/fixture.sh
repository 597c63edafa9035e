#!/usr/bin/env bash
# Measures, in each language, the time from the call that starts three nodes until a client has its first
# acknowledgement. Each start is in a new process, so the time includes the loading of Java's classes. The projects are
# those of docs/develop/testing.md, whose tests have unpacked the jar's binary before.
# usage: [STARTS=20] [CHRONIK=PROGRAM | DIST=DIRECTORY] test/suites/bench/fixture.sh [Python|Java|Go|JavaScript]...
set -euo pipefail
cd "$(dirname "$0")/../../.."
programs=$PWD/test/suites/bench/testdata/fixture
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
KEEP=$work examples/testing.sh "$@" >&2
export PATH=$work/bin:$PATH

# measure LANGUAGE COMMAND...: the command prints the milliseconds until the cluster is ready, and until the record.
measure() {
  local column row="| $1 |"
  for _ in $(seq "${STARTS:-20}"); do "${@:2}" 2>errors || { cat errors >&2 && exit 1; }; done >times.txt
  for column in 1 2; do
    row+=$(cut -d ' ' -f $column times.txt | sort -n |
      awk '{ all[NR] = $1 } END { printf " %d | %d |", all[int((NR + 1) / 2)], all[NR] }')
  done
  echo "$row"
}

echo '| ms from the call | until the cluster is ready: median | highest | until the first record: median | highest |'
echo '|---|---|---|---|---|'
if cd "$work/python" 2>/dev/null; then
  measure Python .venv/bin/python "$programs/first.py"
fi
if cd "$work/go" 2>/dev/null; then
  cp "$programs/first.go" .
  go build -o first first.go
  measure Go ./first
fi
if cd "$work/java" 2>/dev/null; then
  mvn -q -B dependency:build-classpath -Dmdep.outputFile=classpath >&2
  javac -cp "$(cat classpath)" -d . "$programs/First.java"
  XDG_CACHE_HOME=$work/cache measure Java java -cp ".:$(cat classpath)" First
fi
if cd "$work/javascript" 2>/dev/null; then
  cp "$programs/first.mjs" .
  measure JavaScript node first.mjs
fi
echo
