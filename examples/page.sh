# shellcheck shell=bash disable=SC2154
# Functions for the scripts that follow a page of the manual. The variable 'page' names its file.

fail() {
  echo "FAIL examples: $*" >&2
  exit 1
}

block() { # block SECTION KIND N: prints the Nth block of code of a kind in a section of the page
  awk -v section="## $1" -v fence='```'"$2" -v n="$3" '
    /^## / { inside = $0 == section }
    found && $0 == "```" { exit }
    found { print }
    inside && $0 == fence && ++count == n { found = 1 }
    END { exit !found }' "$page" || fail "the section \"$1\" has no block $3 of the kind $2"
}

# excerpts FILE...: the page must link to each file. If a colon follows the link, the lines of the next block of code must
# be in the file, in this order. Indentation and lines with only an ellipsis do not count.
excerpts() {
  local file
  for file; do
    grep -qF "](../../$file)" "$page" || fail "$page has no link to $file"
    awk -v link="](../../$file):" '
      { line = $0; sub(/^[ \t]+/, "", line) }
      FILENAME == ARGV[1] { code[++lines] = line; next }
      index($0, link) { linked = 1 }
      linked && /^```/ { if (inside) exit; inside = 1; next }
      inside && line != "…" {
        while (++at <= lines && code[at] != line) continue
        if (at > lines) { print; exit 1 }
      }' "$file" "$page" || fail "this line of the page is not in $file"
  done
}

available() { # available LANGUAGE: reports whether its tools are there
  local probe packages
  case $1 in
  Python) probe='python3 -c "import ensurepip"' packages=python3-venv ;;
  Java) probe='command -v javac && command -v mvn' packages='default-jdk-headless maven' ;;
  Go) probe='command -v go' packages=golang-go ;;
  JavaScript) probe='command -v npm' packages=npm ;;
  *) fail "no examples in $1" ;;
  esac
  ! eval "$probe" >/dev/null 2>&1 || return 0
  [ "${CI:-}" = true ] || return 1
  # shellcheck disable=SC2086 # a list of packages
  apt-get update -q && apt-get install -qy --no-install-recommends $packages || fail "cannot install $packages"
}
