#!/usr/bin/env bash
# Publishes the release in dist. A registry takes a version only once, so all checks come before the first upload.
# docs/internals/releasing.md has the settings. After a failure, name the steps that are left.
# usage: [DIST=dist] deploy/publish.sh [maven|pypi|npm|image|go|github]...
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/package/common.sh
twine=twine==7.0.0
steps=${*:-maven pypi npm image go github}
dist=${DIST:-dist}

need_settings() {
  local step name settings='ADDRESS IMAGE_NAME MAVEN_GROUP NPM_NAME PYPI_NAME' tools='' missing=''
  for step in $steps; do
    case $step in
      maven) settings+=' MAVEN_URL MAVEN_TOKEN SIGNING_KEY' tools+=' curl gpg openssl zip' ;;
      pypi) settings+=' PYPI_TOKEN' tools+=' pipx' ;;
      npm) settings+=' NPM_TOKEN' tools+=' npm' ;;
      image) settings+=' IMAGE_USER IMAGE_TOKEN' tools+=' docker' ;;
      go) ;;
      github) settings+=' GH_TOKEN' tools+=' gh' ;;
      *) fail "no step $step: the steps are maven, pypi, npm, image, go and github" ;;
    esac
  done

  for name in $settings; do [ -n "${!name:-}" ] || missing+=" $name"; done
  [ -z "$missing" ] || fail "publishing needs the settings$missing"
  for name in $tools; do command -v "$name" >/dev/null || fail "publishing needs the program $name"; done
}

need_release() {
  [ "$(git tag --points-at HEAD --list "v$version")" = "v$version" ] || fail "this commit lacks the tag v$version"
  grep -q "^## $version ([0-9-]*)$" CHANGELOG.md || fail "CHANGELOG.md has no date for $version"
  [ -z "$(git status --porcelain)" ] || fail "the checkout has changes"
  [ "$(unset SYSTEMS ARCHS PACKAGES && inputs)" = "$(cat "$dist/.inputs" 2>/dev/null)" ] ||
    fail "the files are not a whole release of this commit with these settings: run 'make release'"
  (cd "$dist" && "${sum[@]}" -c SHA256SUMS >/dev/null 2>&1) || fail "the files do not match SHA256SUMS"
}

# portal PATH [OPTION...] calls the Publisher API of Maven Central.
portal() {
  curl --silent --show-error --fail --max-time 900 --request POST --header @- "${@:2}" \
    "$MAVEN_URL/api/v1/publisher/$1" <<<"Authorization: Bearer $MAVEN_TOKEN"
}

publish_maven() {
  local dir=$work/maven/${group//.//}/chronik-junit/$version file hash id status
  mkdir -p "$dir"
  cp "$dist/chronik-junit-$version"{.pom,.jar,-sources.jar,-javadoc.jar} "$dir"
  gpg --homedir "$work" --batch --quiet --import <<<"$SIGNING_KEY"
  for file in "$dir"/*; do
    gpg --homedir "$work" --batch --armor --detach-sign "$file"
    for hash in md5 sha1; do openssl dgst "-$hash" -r "$file" | cut -d ' ' -f 1 >"$file.$hash"; done
  done
  (cd "$work/maven" && zip -q -r -D ../bundle.zip .)

  # Central validates the bundle after the upload.
  id=$(portal 'upload?publishingType=AUTOMATIC' --form "bundle=@$work/bundle.zip")
  for _ in {1..180}; do
    status=$(portal "status?id=$id")
    case $status in
      *'"PUBLISHING"'* | *'"PUBLISHED"'*) return ;;
      *'"PENDING"'* | *'"VALIDATING"'* | *'"VALIDATED"'*) sleep 10 ;;
      *) break ;;
    esac
  done
  fail "Maven Central has not accepted the deployment $id: $status"
}

publish_pypi() {
  TWINE_USERNAME=__token__ TWINE_PASSWORD=$PYPI_TOKEN pipx run "$twine" upload --non-interactive "$dist"/*.whl
}

publish_npm() {
  local registry
  registry=$(npm config get registry --userconfig "$work/npmrc")
  echo "${registry#*:}:_authToken=$NPM_TOKEN" >"$work/npmrc"
  npm publish --userconfig "$work/npmrc" --access public "$dist/chronik-$version-node.tgz"
}

publish_image() {
  local arch docker=(docker --config "$work/docker")
  "${docker[@]}" login --username "$IMAGE_USER" --password-stdin "${image%%/*}" <<<"$IMAGE_TOKEN"
  for arch in amd64 arm64; do
    "${docker[@]}" load --input "$dist/chronik-$version-image-$arch.tar"
    "${docker[@]}" tag "$image:$version" "$image:$version-$arch"
    "${docker[@]}" push "$image:$version-$arch"
  done
  "${docker[@]}" manifest create "$image:$version" "$image:$version"-{amd64,arm64}
  "${docker[@]}" manifest push "$image:$version"
}

# Go finds a module by its folder and its tag. So the tag gets a commit of its own, which has only the module.
publish_go() (
  mkdir -p "$work/module/go"
  tar -xzf "$dist/chronik-$version-go.tar.gz" -C "$work/module/go"
  export GIT_INDEX_FILE=$work/index
  git --work-tree "$work/module" add --force go
  commit=$(git -c "user.name=$(git log -1 --format=%cn)" -c "user.email=$(git log -1 --format=%ce)" \
    commit-tree -m "chroniktest: release $version" "$(git write-tree)")
  git push --quiet origin "$commit:refs/tags/go/chroniktest/v$version"
)

publish_github() {
  awk -v version="$version" '/^## / { ours = $2 == version; next } ours' CHANGELOG.md |
    gh release create "v$version" --repo "$ADDRESS" --verify-tag --title "Chronik $version" --notes-file - "$dist"/*
}

need_settings
need_release
dist=$(cd "$dist" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for step in $steps; do
  "publish_$step"
  echo "published: $step"
done
