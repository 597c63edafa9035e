#!/usr/bin/env bash
# Publishes the release in dist. A registry takes a version only once, so the script goes through all steps three times:
#   check    validates the files, and tries the credentials. It uploads nothing.
#   stage    uploads what users do not get yet, and what can be removed.
#   publish  makes the version public, first where that can be undone.
# After a failure, run it again with the same files. docs/internals/releasing.md has the settings.
# usage: [DIST=dist] deploy/publish.sh [image|chart|github|pypi|npm|go|maven]...
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/package/common.sh
twine=twine==7.0.0
dist=${DIST:-dist}

# Only an upload shows whether PyPI takes the token, so it is the first of the steps that cannot be undone.
order='image chart github pypi npm go maven'
for step; do
  [[ " $order " == *" $step "* ]] || fail "no step $step: the steps are ${order// /, }"
done
steps=
for step in $order; do
  [[ " ${*:-$order} " != *" $step "* ]] || steps+=" $step"
done

need_settings() {
  local step name settings='ADDRESS IMAGE_NAME MAVEN_GROUP NPM_NAME PYPI_NAME' tools='' missing=''
  for step in $steps; do
    case $step in
      image) settings+=' IMAGE_USER IMAGE_TOKEN' tools+=' docker' ;;
      chart) settings+=' CHART_PATH IMAGE_USER IMAGE_TOKEN' tools+=' helm' ;;
      github) settings+=' GH_TOKEN' tools+=' gh jq' ;;
      pypi) settings+=' PYPI_TOKEN' tools+=' go pipx' ;;
      npm) tools+=' go jq npm openssl' ;;
      maven) settings+=' MAVEN_URL MAVEN_TOKEN SIGNING_KEY' tools+=' curl go gpg jq openssl zip' ;;
    esac
  done

  for name in $settings; do [[ -n ${!name:-} || "$missing " == *" $name "* ]] || missing+=" $name"; done
  [ -z "$missing" ] || fail "publishing needs the settings$missing"
  for name in $tools; do command -v "$name" >/dev/null || fail "publishing needs the program $name"; done
}

need_release() {
  [ "$(git tag --points-at HEAD --list "v$version")" = "v$version" ] || fail "this commit lacks the tag v$version"
  grep -q "^## $version ([0-9-]*)$" CHANGELOG.md || fail "CHANGELOG.md has no date for $version"
  [ "$(main_module)" = "$ADDRESS" ] || fail "'go install' would not find the module $(main_module): run 'make module'"
  [ -z "$(git status --porcelain)" ] || fail "the checkout has changes"
  [ "$(unset SYSTEMS ARCHS PACKAGES && inputs)" = "$(cat "$dist/.inputs" 2>/dev/null)" ] ||
    fail "the files are not a whole release of this commit with these settings: run 'make release'"
  (cd "$dist" && "${sum[@]}" -c SHA256SUMS >/dev/null 2>&1) || fail "the files do not match SHA256SUMS"
}

validate() { go run ./deploy/validate "$@" || fail "a registry would refuse these files"; }

# finished STEP ends a step whose version an earlier run has published.
finished() {
  steps=${steps/ $1/}
  echo "published before: $1"
}

engine() { docker --config "$work/docker" "$@"; }

check_image() {
  local arch
  engine login --username "$IMAGE_USER" --password-stdin "${image%%/*}" <<<"$IMAGE_TOKEN"
  for arch in amd64 arm64; do
    engine load --input "$dist/chronik-$version-image-$arch.tar"
    engine tag "$image:$version" "$image:$version-$arch"
  done
}

stage_image() {
  engine push "$image:$version-amd64"
  engine push "$image:$version-arm64"
}

publish_image() {
  engine manifest create "$image:$version" "$image:$version"-{amd64,arm64}
  engine manifest push "$image:$version"
}

# Helm appends the chart's name to the path, and takes its version as the tag.
check_chart() {
  check_name CHART_PATH "$word(/$word)*" "a path in the image's registry, in lower case"
  [ "${image%%/*}/$CHART_PATH/chronik" != "$image" ] || fail "with CHART_PATH=$CHART_PATH, the chart would replace the image"
  helm show chart "$dist/chronik-$version.tgz" >/dev/null
  helm registry login --registry-config "$work/helm.json" --username "$IMAGE_USER" --password-stdin "${image%%/*}" \
    <<<"$IMAGE_TOKEN"
}

publish_chart() {
  helm push --registry-config "$work/helm.json" "$dist/chronik-$version.tgz" "oci://${image%%/*}/$CHART_PATH"
}

hub() { gh release "$@" --repo "$ADDRESS"; }

check_github() {
  local releases
  releases=$(hub list --limit 100 --json tagName,isDraft)
  draft=$(jq --arg tag "v$version" '.[] | select(.tagName == $tag) | .isDraft' <<<"$releases")
  [ "$draft" = false ] || return 0
  hub download "v$version" --pattern SHA256SUMS --output "$work/released"
  cmp -s "$work/released" "$dist/SHA256SUMS" || fail "the release v$version on GitHub has other files"
  finished github
}

stage_github() {
  [ -z "$draft" ] || hub delete "v$version" --yes # it may lack files
  awk -v version="$version" '/^## / { ours = $2 == version; next } ours' CHANGELOG.md |
    hub create "v$version" --draft --verify-tag --title "Chronik $version" --notes-file - "$dist"/*
}

publish_github() { hub edit "v$version" --draft=false; }

check_pypi() {
  validate "$dist"/*.whl
  pipx run "$twine" check --strict "$dist"/*.whl
}

# PyPI accepts a file again if it has the same bytes.
publish_pypi() {
  TWINE_USERNAME=__token__ TWINE_PASSWORD=$PYPI_TOKEN pipx run "$twine" upload --non-interactive "$dist"/*.whl
}

check_npm() {
  local file=$dist/chronik-$version-node.tgz known
  validate "$file"
  if known=$(npm view --json "$NPM_NAME@$version" dist.integrity 2>"$work/npm.log"); then
    [[ $known == *"\"sha512-$(openssl dgst -sha512 -binary "$file" | openssl base64 -A)\""* ]] ||
      fail "npm has $NPM_NAME $version with other bytes"
    finished npm
    return
  fi
  [ "$(jq -r .error.code <<<"$known")" = E404 ] || fail "cannot tell whether npm has $version: $(cat "$work/npm.log")"

  # A dry run exchanges the workflow's identity for a token. Only its log says whether that has worked.
  npm publish --dry-run --loglevel verbose --access public "$file" >"$work/npm.log" 2>&1 ||
    fail "npm would not publish: $(grep '^npm error' "$work/npm.log")"
  grep -q 'oidc Successfully' "$work/npm.log" ||
    fail "npm does not trust this run to publish $NPM_NAME: see docs/internals/releasing.md#before-the-first-release"
}

publish_npm() { npm publish --access public "$dist/chronik-$version-node.tgz"; }

# Go finds a module by its folder and its tag. So the tag gets a commit of its own, which has only the module. Each run
# makes the same commit.
check_go() {
  local role identity=() tree
  mkdir -p "$work/module/go"
  tar -xzf "$dist/chronik-$version-go.tar.gz" -C "$work/module/go"
  GIT_INDEX_FILE=$work/index git --work-tree "$work/module" add --force go
  tree=$(GIT_INDEX_FILE=$work/index git write-tree)
  for role in AUTHOR COMMITTER; do
    identity+=("GIT_${role}_NAME=$(git log -1 --format=%cn)" "GIT_${role}_EMAIL=$(git log -1 --format=%ce)"
      "GIT_${role}_DATE=$(git log -1 --format=%cI)")
  done
  module_tag=$(env "${identity[@]}" git commit-tree -m "chroniktest: release $version" "$tree")
  module_tag+=:refs/tags/go/chroniktest/v$version
  git push --quiet --dry-run origin "$module_tag" 2>"$work/git.log" ||
    fail "cannot push the tag of the Go module: $(grep -v '^hint' "$work/git.log")"
}

publish_go() { git push --quiet origin "$module_tag"; }

# portal METHOD PATH [OPTION...] calls the Publisher API of Maven Central.
portal() {
  curl --silent --show-error --fail --max-time 900 --request "$1" --header @- "${@:3}" \
    "$MAVEN_URL/api/v1/publisher/$2" <<<"Authorization: Bearer $MAVEN_TOKEN"
}

# await_maven WANTED PASSING waits for a state of the deployment. Both are regular expressions.
await_maven() {
  local status state
  for _ in {1..180}; do
    status=$(portal POST "status?id=$deployment")
    state=$(jq -r .deploymentState <<<"$status")
    [[ ! $state =~ ^($1)$ ]] || return 0
    [[ $state =~ ^($2)$ ]] || break
    sleep 10
  done
  fail "Maven Central has not accepted the deployment $deployment: $status"
}

check_maven() {
  local dir=$work/maven/${group//.//}/chronik-junit/$version file hash answer
  validate "$dist/chronik-junit-$version.pom"
  answer=$(portal GET "published?namespace=$group&name=chronik-junit&version=$version")
  case $(jq .published <<<"$answer") in
    true) finished maven && return ;;
    false) ;;
    *) fail "cannot tell whether Maven Central has $version: $answer" ;;
  esac

  mkdir -p "$dir"
  cp "$dist/chronik-junit-$version"{.pom,.jar,-sources.jar,-javadoc.jar} "$dir"
  gpg --homedir "$work" --batch --quiet --import <<<"$SIGNING_KEY"
  for file in "$dir"/*; do
    gpg --homedir "$work" --batch --armor --detach-sign "$file"
    for hash in md5 sha1; do openssl dgst "-$hash" -r "$file" | cut -d ' ' -f 1 >"$file.$hash"; done
  done
  (cd "$work/maven" && zip -q -r -D ../bundle.zip .)
}

# Central validates the bundle after the upload, and then keeps it until it is released or dropped.
stage_maven() {
  deployment=$(portal POST 'upload?publishingType=USER_MANAGED' --form "bundle=@$work/bundle.zip")
  await_maven VALIDATED 'PENDING|VALIDATING'
}

publish_maven() {
  portal POST "deployment/$deployment"
  await_maven 'PUBLISHING|PUBLISHED' VALIDATED
  deployment=
}

clean_up() {
  [ -z "$deployment" ] || portal DELETE "deployment/$deployment" ||
    echo "release: cannot drop the deployment $deployment: look at it in the Central Portal" >&2
  rm -rf "$work"
}

need_settings
need_release
dist=$(cd "$dist" && pwd)
work=$(mktemp -d) deployment=
trap clean_up EXIT
for step in $steps; do "check_$step"; done
for step in $steps; do
  if declare -F "stage_$step" >/dev/null; then "stage_$step"; fi
done
for step in $steps; do
  "publish_$step"
  echo "published: $step"
done
