#!/usr/bin/env bash
# Runs a command beside a real Docker engine with Compose, in a host of sandbox.sh. The engine can pull nothing.
#
#   [LIMIT=1800] docker.sh COMMAND...
#
# The programs come from Debian and conda-forge. They are only unpacked, into tmp/engines, because an installation would
# start a service, and register QEMU for the whole machine. The command finds them in PATH, and CHRONIK_TEST_DOCKER=1.
set -euo pipefail
cd "$(dirname "$0")/../../.."
debian=(docker.io iptables qemu-user-static)
compose=docker-compose=5.5
tools=$PWD/tmp/engines/docker

skip() {
  echo "SKIP the tests with Docker: $*"
  exit 0
}

# unpack also fetches the packages that these need and this machine lacks.
unpack() {
  local wanted="${debian[*]} $compose" deb
  [ "$(cat "$tools/complete" 2>/dev/null)" != "$wanted" ] || return 0
  rm -rf "$tools"
  mkdir -p "$tools/debs/partial"

  apt-get install -qy --download-only --reinstall --no-install-recommends -o Debug::NoLocking=true \
    -o "Dir::Cache::archives=$tools/debs" "${debian[@]}"
  for deb in "$tools"/debs/*.deb; do dpkg -x "$deb" "$tools"; done
  rm -r "$tools/debs" "$tools/usr/share" # the checks of the repository would read these manuals
  ln -s xtables-legacy-multi "$tools/usr/sbin/iptables" # the package's script would make this link

  micromamba create -qy -p "$tools/conda" -c conda-forge "$compose"
  echo "$wanted" >"$tools/complete"
}

outside() {
  local program code=0
  for program in apt-get dpkg micromamba; do type "$program" >/dev/null 2>&1 || skip "$program is missing"; done
  host=$(mktemp -d) # not in the checkout, whose checks would read the files of the images
  trap 'rm -rf "$host"' EXIT
  test/tools/engines/sandbox.sh "$host" true || code=$?
  [ $code -ne 77 ] || skip "this machine cannot isolate an engine"

  # The sandbox has no network, and another HOME.
  unpack
  go mod download
  go mod download -C deploy/image
  GOCACHE=$(go env GOCACHE) GOMODCACHE=$(go env GOMODCACHE) GOENV=$(go env GOENV) \
    test/tools/engines/sandbox.sh "$host" test/tools/engines/docker.sh --inside "$@"
}

inside() {
  [ -n "${SANDBOX:-}" ] && [ $PPID -eq 1 ] || { echo "docker.sh: --inside is only for sandbox.sh" >&2; exit 2; }
  local libraries
  libraries=$tools/usr/lib/$(uname -m)-linux-gnu
  export PATH=$tools/usr/sbin:$tools/usr/bin:$tools/sbin:$PATH LD_LIBRARY_PATH=$libraries XTABLES_LIBDIR=$libraries/xtables
  export DOCKER_HOST=unix:///run/docker.sock CHRONIK_TEST_DOCKER=1
  mkdir -p "$HOME/.docker/cli-plugins"
  ln -sf "$tools/conda/bin/docker-compose" "$HOME/.docker/cli-plugins/"

  echo '{}' >"$SANDBOX/daemon.json" # and not the settings of this machine's own engine
  dockerd --config-file "$SANDBOX/daemon.json" --storage-driver overlay2 --dns "$NODE_IP" >"$SANDBOX/dockerd.log" 2>&1 &
  for _ in $(seq 600); do
    ! docker version >/dev/null 2>&1 || exec "$@"
    kill -0 $! 2>/dev/null || break
    sleep 0.2
  done
  tail -n 30 "$SANDBOX/dockerd.log" >&2
  exit 1
}

if [ "${1:-}" = --inside ]; then inside "${@:2}"; else outside "$@"; fi
