#!/usr/bin/env bash
# Tests docs/develop/testing.md and docs/reference/dev-cluster.md. The code on the page must be in the files in
# examples/testing. Then the commands run as they are written, in empty directories outside the checkout, with the
# packages of a release. Each package's own tests and type checks follow there. The page's first commands run in a copy
# of the checkout, and always build the binary.
#
# usage: [CHRONIK=PROGRAM | DIST=DIRECTORY] [KEEP=DIRECTORY] examples/testing.sh [Python|Java|Go|JavaScript]...
#
# CHRONIK is packed instead of a new build. DIST has the result of 'make release'. With KEEP, only the page's projects
# are made and tested, and they stay in that directory.
set -euo pipefail
cd "$(dirname "$0")/.."
. examples/page.sh
root=$PWD
page=$root/docs/develop/testing.md
reference=$root/docs/reference/dev-cluster.md
languages=("$@")
[ $# -gt 0 ] || languages=(Python Java Go JavaScript)
work=${KEEP:-$(mktemp -d)}
[ -n "${KEEP:-}" ] || trap 'rm -rf "$work"' EXIT
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_COMPILE=0 # to pip, 0 means "do not compile"
export JAVA_TOOL_OPTIONS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC' # a JVM starts faster
unset CHRONIK_TEST_BINARY ADDRESS IMAGE_NAME MAVEN_GROUP NPM_NAME PYPI_NAME

follow() { # follow SECTION N: runs the Nth block of commands of a section
  local commands
  commands=$(block "$1" sh "$2")
  timeout --foreground 600 bash -ec "$commands"
}

prints() { # prints SECTION N: runs the Nth block of commands. Its output must end with the section's Nth text
  local want got
  want=$(block "$1" text "$2")
  got=$(follow "$1" "$2")
  [[ $got == *"$want" ]] || fail "$1: the commands print something else than the page: $got"
}

test_commands() {
  prints 'Run any test command' 1
  prints 'Topics and sample records' 1
  prints 'Inject faults' 1
  prints 'Check that an error has fired' 1
  page=$reference follow 'Fault API' 1
}

test_python() {
  follow Python 1
  [ -z "${KEEP:-}" ] || return 0
  . .venv/bin/activate
  [ "$(command -v chronik)" = "$PWD/.venv/bin/chronik" ] || fail "the wheel has not put chronik on the PATH"
  page=$reference block 'Python API' ini 1 >pytest.ini
  page=$reference block 'Python API' python 1 >test_options.py
  page=$reference block 'Python API' python 2 >script.py
  pytest test_options.py
  python script.py
  pip install -q mypy==2.5.0 pytest-xdist==3.9.0
  PYTHONDONTWRITEBYTECODE=1 pytest -p no:cacheprovider "$root/testkit/python/tests"
  mypy --strict test_failover.py test_options.py script.py # these see the types of the installed wheel
}

test_go() {
  follow Go 1
  [ -z "${KEEP:-}" ] || return 0
  cp "$root"/testkit/go/chroniktest/*_test.go chroniktest
  go test -C chroniktest -count=1 .
}

test_java() {
  export XDG_CACHE_HOME=$work/cache # the binary of each build would stay in the user's cache
  follow Java 1
  [ -z "${KEEP:-}" ] || return 0
  cp "$root"/testkit/java/src/test/java/*.java src/test/java
  local parallel=-Djunit.jupiter.execution.parallel
  mvn -q -B test -Dtest='ChronikTest*' $parallel.enabled=true \
    $parallel.config.strategy=fixed $parallel.config.fixed.parallelism=4
}

test_spring() {
  export XDG_CACHE_HOME=$work/cache
  follow 'Spring Boot' 1
}

test_javascript() {
  follow JavaScript 1
  [ -z "${KEEP:-}" ] || return 0
  cp "$root"/testkit/node/test/* .
  node --test cluster.test.mjs
  # shellcheck disable=SC2046 # a list of packages
  npm install --no-audit --no-fund $(node -p "Object.entries(require('$root/testkit/node/package.json').devDependencies)
    .map((entry) => entry.join('@')).join(' ')")
  node_modules/.bin/tsc --noEmit --strict --checkJs --module node16 --target es2022 --types node cluster.test.mjs ./*.cts
}

test_checkout() {
  local name n=0
  mkdir checkout && cd checkout
  git -C "$root" ls-files -z | tar -c -f - -C "$root" --null -T - | tar -x -f -
  # With these and -trimpath, all builds share Go's cache, which XDG_CACHE_HOME would move.
  CGO_ENABLED=$(go env CGO_ENABLED) GOCACHE=$(go env GOCACHE)
  export CGO_ENABLED GOCACHE GOFLAGS="${GOFLAGS:-} -trimpath" XDG_CACHE_HOME=$work/cache PATH=${PATH#"$work/bin:"}

  for name in python go java javascript; do
    n=$((n + 1))
    [ "$(block 'Run a first test' sh $n | wc -l)" -le 3 ] || fail "$name needs more than three commands"
    [[ " ${projects[*]} " != *" $name "* ]] || follow 'Run a first test' $n
  done
  cmp {.,"$root"}/examples/testing/go/go.mod
}

failed=()
project() { # project NAME: runs test_NAME in a new directory with the page's files and the release
  local began=$SECONDS
  mkdir "$work/$1"
  ln -s "$work/dist" "$work/$1"
  cp "$root/examples/testing/chronik.yaml" "$work/$1"
  [ ! -d "$root/examples/testing/$1" ] || cp -R "$root/examples/testing/$1/." "$work/$1"
  # In the condition of an 'if', the function would not end at its first error.
  (cd "$work/$1" && "test_$1") >"$work/$1.out" 2>&1 &
  if wait $!; then
    echo "ok   examples: Testing, $1, $((SECONDS - began))s"
  else
    tail -n 150 "$work/$1.out"
    failed+=("$1")
  fi
}

mapfile -t files < <(git ls-files examples/testing)
excerpts "${files[@]}"

projects=() packages=()
for language in "${languages[@]}"; do
  if ! available "$language"; then
    echo "SKIP examples: the tools for $language are not installed"
    continue
  fi
  projects+=("${language,,}")
  [ "$language" = JavaScript ] && packages+=(node) || packages+=("${language,,}")
  [ "$language" != Java ] || [ -n "${KEEP:-}" ] || projects+=(spring)
done
[ -n "${KEEP:-}" ] || projects+=(commands checkout)

platform=$(go env GOHOSTOS)-$(go env GOHOSTARCH)
mkdir -p "$work/bin"
if [ -n "${DIST:-}" ]; then
  ln -s "$(realpath "$DIST")" "$work/dist"
  tar -xzf "$DIST"/chronik-*-"$platform".tar.gz -C "$work/bin" --strip-components 1
else
  if [ -n "${CHRONIK:-}" ]; then cp "$CHRONIK" "$work/bin/chronik"; else go build -o "$work/bin" ./cmd/chronik; fi
  PACKAGES=${packages[*]:-go} deploy/package/languages.sh "$work/dist" "$platform=$work/bin/chronik"
fi
export PATH=$work/bin:$PATH
grep -qF " chronik:$(chronik version | cut -d ' ' -f 2))" docs/reference/platforms.md ||
  fail "docs/reference/platforms.md names the image of another version"

for name in "${projects[@]}"; do project "$name"; done
[ ${#failed[@]} -eq 0 ] || fail "Testing: ${failed[*]}"
