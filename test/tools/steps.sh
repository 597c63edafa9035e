# The runner of .ci/run and the other plans, such as test/verify.sh. A plan reads this file with its name, calls 'step' for each
# command, and ends with 'report'. The steps run in order, also after a failure.
#
#   tmp/PLAN/STEP.log     has the output of a step
#   tmp/PLAN/STEP.passed  exists if its last run passed
#   tmp/PLAN/STEP.failed  has the outputs of its failed runs, each after a line "=== failed"
#   tmp/PLAN/summary      has a line for each step of the last run
#   tmp/PLAN/sources      names the commit and the uncommitted changes to which these results belong
#
# With FAILED=1, only the steps that have not passed with these sources run: those that failed, and those that an
# interrupted run did not reach. ONLY='race sim' runs the steps with these names.
set -uo pipefail
results=tmp/$1

# All plans use the same flags, so they share one build. With -trimpath, another checkout shares it too. Without symbols
# for debuggers, compiling and linking are faster. -count=1 turns off the cache of test results.
export GOFLAGS="${GOFLAGS:-} -trimpath -gcflags=all=-dwarf=false -ldflags=-w -count=1"

# Samples of the long checks rotate with the commit.
commit=$(git rev-parse HEAD) || exit
sources="$commit $({ git diff HEAD && git ls-files --others --exclude-standard | git hash-object --stdin-paths; } | cksum)"
[ -n "${FAILED:-}${ONLY:-}" ] && [ "$(cat "$results/sources" 2>/dev/null)" = "$sources" ] || rm -rf "$results"
mkdir -p "$results"
echo "$sources" >"$results/sources"
summary=$results/summary
: >"$summary"
only_failed=${FAILED:-} only=${ONLY:-}
unset FAILED ONLY MAKEFLAGS # 'make fuzz' has an ONLY of its own, and MAKEFLAGS would pass ours on

packages_with() { # packages_with PATTERN lists the packages of this module whose tests have such a line
  grep -rl --include='*_test.go' --exclude-dir=compare "$1" ./deploy ./internal ./test | xargs -n 1 dirname | sort -u
}

step() { # step NAME COMMAND...
  local name=$1 log=$results/$1.log mark=$results/$1.passed failures=$results/$1.failed repeated= took
  local TIMEFORMAT='%0Rs (CPU: %0Us user, %0Ss system)'
  shift
  [ ! -e "$failures" ] || repeated=", FLAKY: it failed in $(grep -ac '^=== failed$' "$failures") earlier runs"
  if [ -n "$only" ] && [[ " $only " != *" $name "* ]] || { [ -n "$only_failed" ] && [ -e "$mark" ]; }; then
    { [ -e "$mark" ] && echo "ok    $name in an earlier run$repeated" || echo "open  $name"; } >>"$summary"
    return
  fi

  echo "=== $name: $*"
  rm -f "$mark"
  if took=$({ time "$@" >"$log" 2>&1 </dev/null; } 2>&1); then
    touch "$mark"
    echo "ok    $name $took$repeated" >>"$summary"
    grep -aE '^(ok|SKIP|compat: )' "$log"
  else
    echo "FAIL  $name $took" >>"$summary"
    { echo '=== failed' && cat "$log"; } >>"$failures"
    tail -n 200 "$log"
  fi
  return 0
}

# side_by_side FIRST SECOND runs two functions with steps at the same time. The second gets only the processor time that
# the first leaves. They are a pipeline and no background jobs, because those would ignore an interrupt.
side_by_side() { { sh -c 'renice -n 19 -p $PPID' >/dev/null; "$2" >&3; } | "$1"; } 3>&1

# unpack PROGRAM PACKAGE... takes a program from the first of these Debian packages. To install it would start a server.
export PATH="$PATH:$PWD/tmp/unpacked/usr/bin:$PWD/tmp/unpacked/usr/sbin"
unpack() (
  type "$1" && exit
  type apt-get || { echo "SKIP the tests that need $1: it is missing"; exit; }
  mkdir -p tmp/unpacked && cd tmp/unpacked || exit
  for package in "${@:2}"; do apt-get download "$package" && break; done &&
    dpkg-deb --fsys-tarfile ./*.deb | tar -x --wildcards "./usr/*bin/$1" && rm ./*.deb
)

share_of() { # share_of N prints about one of N lines of its input. The commit chooses them
  local line
  while read -r line; do
    [ $((0x$(git hash-object --stdin <<<"$commit $line" | cut -c 1-6) % $1)) -ne 0 ] || echo "$line"
  done
}

report() { # prints why steps failed, and the result of each. It fails if one did
  local name names failed
  names=$(awk '{ printf " %s", $2 }' "$summary") failed=$(awk '$1 == "FAIL" { print $2 }' "$summary")
  for name in $only; do
    [[ "$names " == *" $name "* ]] || { echo "no step is named $name; the steps are:$names"; exit 2; }
  done

  for name in $failed; do
    printf '\n--- %s, from %s:\n' "$name" "$results/$name.log"
    causes "$results/$name.log" | cut -c 1-400
  done
  echo
  cat "$summary"
  printf '%s\n' "${SECONDS}s in all" "$(grep -c '^ok .*CPU' "$summary") passed, $(grep -c '^FAIL' "$summary") failed"
  [ -z "$failed" ]
}

# causes LOG prints the lines that say what failed. The logs of nodes follow them, so the end of LOG does not have them.
causes() {
  # Violations of the simulation, and the commands that repeat them.
  grep -a -m 2 -A 10 '^sim: seed .*VIOLATION' "$1"
  grep -aE '^sim: (TOO FEW|and it)|^  go run \./test/tools/sim ' "$1" | tail -n 10

  # The messages of failed tests. With -v, go test names the test before its lines; without, it prints only those of
  # failed tests.
  awk '
    /^=== / { test = $3; keep = 0; next }
    /^ *--- FAIL: / { failed[$3] = 1; ends[++e] = $0; keep = 0; next }
    /^FAIL.|^panic|^fatal|^make: |^Exception in thread|^Caused by: / { ends[++e] = $0; keep = 0; next }
    /^ *[a-z0-9_]+\.go:[0-9]+: / { keep = !/: log of |whole after|logs? ends? with:/ }
    /^ *[a-z0-9_]+\.go:[0-9]+: |^        / { if (keep) { lines[++n] = $0; of[n] = test }; next }
    { keep = 0 }
    END {
      for (i = 1; i <= n; i++) if (of[i] == "" || of[i] in failed) print lines[i]
      for (i = 1; i <= e; i++) print ends[i]
    }' "$1" | tail -n 60

  # The first report that belongs to no test: a data race, a leaked goroutine, or a crash.
  grep -aE -m 1 -A 40 '^(WARNING: DATA RACE|goleak: |ThreadSanitizer: |SIG[A-Z]+: |signal: |runtime: )' "$1"
}
