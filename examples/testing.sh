#!/usr/bin/env bash
# Tests docs/develop/testing.md and docs/reference/dev-cluster.md. The code on the page must be in the files in
# examples/testing. Then the commands run as they are written, in empty directories outside the checkout, with the binary
# from the wheel. For Python, the tests of the fixture and mypy run too.
#
# usage: CHRONIK=PROGRAM examples/testing.sh [Python|Java|Go|JavaScript]...
#        DIST=DIRECTORY  examples/testing.sh [Python|Java|Go|JavaScript]...
#
# CHRONIK is packed into a new wheel. DIST has the result of 'make release'.
set -euo pipefail
cd "$(dirname "$0")/.."
. examples/page.sh
root=$PWD
page=$root/docs/develop/testing.md
reference=$root/docs/reference/dev-cluster.md
tools=(mypy==2.5.0 pytest-xdist==3.9.0)
languages=("$@")
[ $# -gt 0 ] || languages=(Python Java Go JavaScript)
work=$(mktemp -d)
trap 'wait; rm -rf "$work"' EXIT
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_COMPILE=0 # to pip, 0 means "do not compile"

follow() { # follow SECTION N: runs the Nth block of commands of a section
  local commands
  commands=$(block "$1" sh "$2")
  timeout --foreground 300 bash -ec "$commands"
}

prints() { # prints SECTION N: runs the Nth block of commands. Its output must end with the section's Nth text
  local want got
  want=$(block "$1" text "$2")
  got=$(follow "$1" "$2")
  [[ $got == *"$want" ]] || fail "$1: the commands print something else than the page: $got"
}

general() {
  prints 'Run any test command' 1
  prints 'Topics and sample records' 1
  prints 'Inject faults' 1
  page=$reference follow 'Fault API' 1
}

python_section() {
  follow Python 1
  page=$reference block 'Python API' ini 1 >pytest.ini
  page=$reference block 'Python API' python 1 >test_options.py
  page=$reference block 'Python API' python 2 >script.py
  pytest test_options.py
  python script.py
  pip install -q "${tools[@]}"
  PYTHONDONTWRITEBYTECODE=1 pytest -p no:cacheprovider "$root/python/tests"
  mypy --strict test_failover.py test_options.py script.py # these see the types of the installed wheel
  mypy --strict --python-version 3.10 "$root"/python/{chronik,backend} "$root"/examples/python/*.py
}

declare -A jobs
begin() { # begin NAME COMMAND...: runs a command beside the others, in a new directory with the files of the page
  mkdir "$work/$1"
  cp "$root/examples/testing/chronik.yaml" "$work/$1"
  [ ! -d "$root/examples/testing/${1,,}" ] || cp -R "$root/examples/testing/${1,,}/." "$work/$1"
  (cd "$work/$1" && "${@:2}") >"$work/$1.out" 2>&1 &
  jobs[$1]=$!
}

mapfile -t files < <(git ls-files examples/testing)
excerpts "${files[@]}"

if ! available Python; then
  echo "SKIP examples: Testing needs Python to install the wheel"
  exit 0
fi
if [ -n "${DIST:-}" ]; then
  ln -s "$(realpath "$DIST")" "$work/dist"
else
  mkdir "$work/dist"
  version=$("${CHRONIK:?name a program in CHRONIK, or a release in DIST}" version | cut -d ' ' -f 2)
  go run ./deploy/wheel -binary "$CHRONIK" -version "$version" -out "$work/dist"
fi

cd "$work"
commands=$(block Install sh 1)
eval "$commands" >install.out
[ "$(command -v chronik)" = "$work/.venv/bin/chronik" ] || fail "the wheel has not put chronik on the PATH"
grep -qF " chronik:$(chronik version | cut -d ' ' -f 2))" "$root/docs/reference/platforms.md" ||
  fail "docs/reference/platforms.md names the image of another version"

begin commands general
for language in "${languages[@]}"; do
  if ! available "$language"; then
    echo "SKIP examples: the tools for $language are not installed"
  elif [ "$language" = Python ]; then
    begin Python python_section
  else
    begin "$language" follow "$language" 1
  fi
done
failed=()
for name in "${!jobs[@]}"; do
  if wait "${jobs[$name]}"; then
    echo "ok   examples: Testing, $name"
  else
    tail -n 150 "$name.out"
    failed+=("$name")
  fi
done
[ ${#failed[@]} -eq 0 ] || fail "Testing: ${failed[*]}"
