#!/usr/bin/env bash
# Tests docs/testing.md. The code on the page must equal the files in examples/testing. Then the commands of the page
# run as they are written, in empty directories outside the checkout, with the program from the wheel. For Python, the
# tests of the fixture and mypy run too.
#
# usage: CHRONIK=PROGRAM examples/testing.sh [Python|Java|Go|JavaScript]...
#        DIST=DIRECTORY  examples/testing.sh [Python|Java|Go|JavaScript]...
#
# CHRONIK is packed into a new wheel. DIST has the result of 'make release'.
set -euo pipefail
cd "$(dirname "$0")/.."
. examples/page.sh
root=$PWD
page=$root/docs/testing.md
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
  prints Faults 1
  follow Faults 2
}

python_section() {
  follow Python 1
  block Python ini 1 >pytest.ini
  block Python python 2 >test_options.py
  block Python python 3 >script.py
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

while read -r file; do
  shown "$file" | diff - "$file" || fail "the code on the page differs from $file"
done < <(find examples/testing -type f)

if ! available Python; then
  echo "SKIP examples: Test with Chronik needs Python to install the wheel"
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
[[ $(block 'In a container' sh 1) == *" chronik:$(chronik version | cut -d ' ' -f 2))"* ]] ||
  fail "the page names the image of another version"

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
    echo "ok   examples: Test with Chronik, $name"
  else
    tail -n 150 "$name.out"
    failed+=("$name")
  fi
done
[ ${#failed[@]} -eq 0 ] || fail "Test with Chronik: ${failed[*]}"
