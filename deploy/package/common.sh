# shellcheck shell=bash disable=SC2034,SC2154
# The names and functions that the scripts of a release share. They run in the root of the checkout.

fail() { echo "release: $*" >&2; exit 1; }
version=$(sed -n 's/^const version = "\(.*\)"$/\1/p' internal/cli/version.go)
[ -n "$version" ] || fail "no version in internal/cli/version.go"

# The time stamp of all files is the time of the commit.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}
export TZ=UTC LC_ALL=C COPYFILE_DISABLE=1
stamp=$(date -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M.%S 2>/dev/null || date -r "$SOURCE_DATE_EPOCH" +%Y%m%d%H%M.%S)
owner=(--uid 0 --gid 0)
[[ $(tar --version) != *GNU* ]] || owner=(--owner=0 --group=0)
sum=(sha256sum)
command -v sha256sum >/dev/null || sum=(shasum -a 256)

# ADDRESS is the project's public address, as HOST/PATH. Without it and the settings below, all names are local ones,
# which are not ours in any public registry.
module=chronik/go/chroniktest group=chronik image=chronik homepage=
if [ -n "${ADDRESS:-}" ]; then
  [[ $ADDRESS =~ ^[a-z0-9-]+(\.[a-z0-9-]+)+(/[A-Za-z0-9]+([._-][A-Za-z0-9]+)*)+$ ]] ||
    fail "ADDRESS is '$ADDRESS': want HOST/PATH, without a scheme, a port or a slash at the end"
  module=$ADDRESS/go/chroniktest homepage=https://$ADDRESS
  image=$(tr '[:upper:]' '[:lower:]' <<<"$ADDRESS")
  group=$(tr / . <<<"${image#*/}")
  for label in $(tr . ' ' <<<"${image%%/*}"); do group=$label.$group; done
fi

# check_name SETTING PATTERN WANT fails if the setting has a value that its registry would refuse.
check_name() {
  [ -n "${!1:-}" ] || return 0
  [[ ${!1} =~ ^$2$ ]] || fail "$1 is '${!1}': want $3"
  [ -n "$homepage" ] || fail "$1 needs ADDRESS"
}
word='[a-z0-9]+([._-][a-z0-9]+)*'
check_name IMAGE_NAME "$word\.$word(:[0-9]+)?(/$word)+" 'REGISTRY/PATH in lower case, without a tag'
check_name MAVEN_GROUP "$word\.$word" 'a reversed domain name in lower case'
check_name NPM_NAME "(@$word/)?$word" 'NAME or @SCOPE/NAME in lower case'
check_name PYPI_NAME '[a-z0-9]+(-[a-z0-9]+)*' 'lower-case letters and digits, with single hyphens between them'
image=${IMAGE_NAME:-$image} group=${MAVEN_GROUP:-$group} pypi=${PYPI_NAME:-chronik}

# inputs prints what a release is built from. Publishing compares it, so that it takes no old or partial release.
inputs() {
  git rev-parse HEAD 2>/dev/null && git status --porcelain
  printf '%s\n' "$homepage" "$image" "$group" "${NPM_NAME:-}" "${PYPI_NAME:-}" "${SYSTEMS:-}" "${ARCHS:-}" "${PACKAGES:-}"
}

main_module() { sed -n 's/^module //p' go.mod; }

# edit FILE ARGUMENT... changes a file with sed, whose option -i differs between the systems.
edit() {
  cp "$1" "$1.new" # for its mode
  sed -E "${@:2}" "$1" >"$1.new"
  mv "$1.new" "$1"
}

# use_address DIRECTORY replaces the local names in copies of the sources.
use_address() {
  local file
  [ -n "$homepage" ] || return 0
  { grep -rIl chronik "$1" || true; } | while read -r file; do
    edit "$file" -e "s#(^|[ \"=\`])chronik/go/chroniktest#\1$module#g" -e "s#<groupId>chronik<#<groupId>$group<#" \
      -e "s#(^|[ \"(\`])chronik:${version//./\\.}#\1$image:$version#g" \
      -e "s#(--find-links dist )chronik#\1$pypi#" -e "s#chronik(-$version-py3)#${pypi//-/_}\1#" \
      -e "s# (\./dist/chronik-$version-node)# ${NPM_NAME:+chronik@file:}\1#" \
      -e "s#(image\.repository \| default )\"chronik\"#\1\"$image\"#"
    [ "${file##*/}" != Chart.yaml ] || echo "home: $homepage" >>"$file"
  done
}

# need_tools fails unless the tools for the packages in PACKAGES are there. With "auto", it leaves out those without.
need_tools() {
  local package tool tools wanted=${PACKAGES:-python go java node} chosen=
  [ "$wanted" != auto ] || wanted='python go java node'
  for package in $wanted; do
    case $package in
      python | go) tools=go ;;
      java) tools='javac jar mvn' ;;
      node) tools=npm ;;
      *) fail "no package for $package: PACKAGES is auto, or has python, go, java or node" ;;
    esac
    for tool in $tools; do
      command -v "$tool" >/dev/null && continue
      [ "${PACKAGES:-}" = auto ] || fail "the package for $package needs the program $tool; PACKAGES=auto leaves it out"
      echo "release: no package for $package, because the program $tool is missing" >&2
      continue 2
    done
    chosen+=" $package"
  done
  export PACKAGES=$chosen
}

# settle DIRECTORY gives all files the same modes and time stamps on every machine.
settle() {
  chmod -R u=rwX,go=rX "$1"
  find "$1" -exec touch -h -t "$stamp" {} +
}

# pack NAME ARCHIVE makes an archive in dist of the directory NAME in work.
pack() (
  cd "$work"
  settle "$1"
  case $2 in
    *-node.tgz) find "$1" ! -type d ;; # npm refuses an entry for a directory
    *) find "$1" ;;
  esac | sort >names
  case $2 in
    *.zip) zip -q -X -9 "$dist/$2" -@ <names ;;
    *) tar -c -f - --format=ustar --numeric-owner "${owner[@]}" --no-recursion -T names | gzip -n -9 >"$dist/$2" ;;
  esac
)
