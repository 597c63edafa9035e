#!/usr/bin/env bash
# Tests docs/getting-started.md. The code on the page must equal the files here. Then the commands of the page run as
# they are written, against clusters on free ports. examples/testing.sh does the same for docs/testing.md.
#
# usage: examples/run.sh [Python|Java|Go|JavaScript]...
#
# CHRONIK names a program to test, instead of a new build. A language whose tools are missing is skipped. With CI=true,
# the tools are installed, and the test fails if that is not possible.
set -euo pipefail
set -m # each background job has its own process group, and gets SIGINT as from a terminal
cd "$(dirname "$0")/.."
. examples/page.sh
page=$PWD/docs/getting-started.md
secure='Connect with TLS and a login'
languages=("$@")
[ $# -gt 0 ] || languages=(Python Java Go JavaScript)
work=$(mktemp -d)
trap 'for job in $(jobs -p); do stop "$job"; done; rm -rf "$work"' EXIT

stop() { # stop JOB: presses Ctrl-C, and waits for the end
  kill -INT -- "-$1" 2>/dev/null || true
  timeout 60 tail --pid="$1" -s 0.05 -f /dev/null || kill -KILL -- "-$1"
  wait "$1" || true
}

await() { # await JOB FILE TEXT: waits until the job has written the text. It fails if the job ends before
  for _ in $(seq 2400); do
    ! grep -qs "$3" "$2" || return 0
    kill -0 "$1" 2>/dev/null || return 1
    sleep 0.1
  done
  return 1
}

# cluster COMMAND: runs a 'chronik dev' of the page. Its ports lie below those of outgoing connections.
cluster() {
  local port
  for _ in 1 2 3 4 5; do
    port=$((${BASE_PORT:-21000} + RANDOM % 600))
    (cd "$work" && eval "exec $1 --base-port $port") >"$work/dev-$port.out" 2>&1 &
    if await $! "$work/dev-$port.out" 'Ctrl-C stops'; then
      export CHRONIK_BOOTSTRAP=127.0.0.1:$port
      return
    fi
    grep -q 'in use' "$work/dev-$port.out" || break
  done
  fail "no cluster: $(cat "$work/dev-$port.out")"
}

# exchange LANGUAGE DIRECTORY: runs the producer and the consumer. All languages use the same topic and group, so the
# output also shows that the consumer before has committed its offsets.
exchange() {
  local out=$work/$1-$sent.out consumer
  (cd "$2" && timeout --foreground 240 bash -ec "$(block "$1" sh 2)") >"$out" || fail "$1: the producer has failed"
  block 'Connect a program' text 2 | awk -v sent=$sent '{ $NF += sent; print }' | diff - "$out" ||
    fail "$1: the producer prints something else than the page"
  # A script that was started in the background ignores SIGINT, and the consumer would inherit that.
  (cd "$2" && exec env --default-signal=INT bash -ec "$(block "$1" sh 3)") >"$out" &
  consumer=$!
  await $consumer "$out" 'order 3' || fail "$1: the consumer has not printed the last record"
  stop $consumer
  block 'Connect a program' text 3 | diff - "$out" || fail "$1: the consumer prints something else than the page"
  sent=$((sent + 3))
  chronik group describe billing >"$out"
  grep -q ' 0 members' "$out" && grep -Eq "^orders +2 +$sent " "$out" ||
    fail "$1: the consumer has not committed its offsets and left the group: $(cat "$out")"
}

# with_login LANGUAGE: copies the programs into the directory of the clusters, and adds the lines for TLS and the login.
with_login() {
  local dir=$work/examples/${1,,} file
  mkdir -p "$dir"
  ln -s "$PWD/examples/${1,,}"/{.venv,target} "$dir"
  block "$secure" "${1,,}" 1 >"$work/lines"
  for file in "examples/${1,,}"/*er.*; do
    case $1 in
    Python) sed "/^}$/r $work/lines" "$file" ;;
    Java) sed "$(grep -n 'config\.put' "$file" | tail -n 1 | cut -d : -f 1)r $work/lines" "$file" ;;
    esac >"$work/$file"
  done
}

for file in examples/*/*er.* examples/go/*/main.go; do
  shown "$file" | diff - "$file" || fail "the code on the page differs from $file"
done

if [ -n "${CHRONIK:-}" ]; then ln -s "$(realpath "$CHRONIK")" "$work/chronik"; else go build -o "$work" ./cmd/chronik; fi
export PATH=$work:$PATH
export JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC' # a JVM starts faster
unset CHRONIK_CLIENT
export CHRONIK_PROFILE= # the current profile may lead to another cluster

CHRONIK=$work/chronik examples/testing.sh "${languages[@]}"

cluster "$(block 'Start a cluster' sh 2)"
bash -ec "$(block 'Connect a program' sh 1)" | diff <(block 'Connect a program' text 1) - || fail "no topic"
sent=0
logins=()
for language in "${languages[@]}"; do
  if ! available "$language"; then
    echo "SKIP examples: the tools for $language are not installed"
    continue
  fi
  bash -ec "$(block "$language" sh 1)" >"$work/install.out" 2>&1 || fail "$language: $(cat "$work/install.out")"
  exchange "$language" "examples/${language,,}"
  echo "ok   examples: $language"
  [[ $language != @(Python|Java) ]] || logins+=("$language")
done

[ ${#logins[@]} -gt 0 ] || exit 0
cluster "$(block "$secure" sh 1)"
unset CHRONIK_BOOTSTRAP # the files of the users have the addresses
cd "$work"
eval "$(block "$secure" sh 2)" >/dev/null
cd "$OLDPWD"
sent=0
for language in "${logins[@]}"; do
  with_login "$language"
  exchange "$language" "$work/examples/${language,,}"
  echo "ok   examples: $language with TLS and a login"
done
