#!/usr/bin/env bash
# 'make verify': what must pass before an issue is resolved, besides .ci/run. docs/internals/testing.md has the tiers.
cd "$(dirname "$0")/.." || exit
. test/tools/steps.sh verify

# Real processes mostly wait, for elections and timeouts. So three packages run at a time.
real=(env CHRONIK_TEST_LONG=1 go test -vet=off -tags integration,long -p 3 -timeout 30m)

# Tests of the web console, of containers, of network faults and of file systems are skipped without these programs.
programs() {
  type chromium kcat ip lsof nft mkfs.xfs mkfs.btrfs spin && return
  if [ "$(id -u)" -eq 0 ] && type apt-get; then
    apt-get update -q && apt-get install -qy --no-install-recommends chromium kcat iproute2 lsof nftables xfsprogs btrfs-progs spin
  else
    echo "SKIP the tests that need the missing programs: only root on Debian installs them"
  fi
}

# These steps have real timeouts, or count what they do in a given time. They leave half of the processor time unused.
timed() {
  step commands "${real[@]}" ./test/suites/{console,secure,cli}
  step clients make compat
  step sectors make chaos WHAT=sectors
  step clusters "${real[@]}" -skip '^TestRecoveryStorm$' ./test/suites/cluster/{objstore,nodes,clients,mirror,transfer}
  step guides "${real[@]}" ./test/suites/production
  step fuzz env SAMPLE=4 SEED="$commit" make fuzz ARGS=10s
  step upgrades "${real[@]}" ./test/suites/cluster/upgrade
  step storms "${real[@]}" ./test/suites/chaos
  step recovery "${real[@]}" -run '^TestRecoveryStorm$' ./test/suites/cluster/nodes
  step defaults "${real[@]}" -parallel 8 ./test/suites/defaults
  step docker make docker
  # In .ci/run, these tests may lack the programs above.
  step alerts go test -vet=off -tags integration -run '^TestAlertRules$' ./deploy
  step hosts go test -vet=off -tags integration ./test/lib/harness/hosts
}

# These steps only compute. The commit chooses a part of the seeds and of the tests for the race detector, and 'make full'
# has all. The step that can use all cores comes last, because it may end alone.
computing() {
  local node_tests packages
  node_tests=$(grep -ho '^func Test[A-Za-z0-9_]*' internal/server/broker/*_test.go | cut -c 6- | share_of 6 | paste -sd '|' -)
  packages=$(go list ./internal/... | share_of 4 | paste -sd ' ' -)

  step model test/tools/model/check.sh
  step systems make systems WHAT=vet
  step chart make chart
  step modules bash -c 'go test -C deploy/image . && go test -C test/tools/compare -vet=off .'
  step long env CHRONIK_TEST_LONG=1 go test -vet=off -tags integration -timeout 1h -run '^TestLong' \
    $(packages_with '^func TestLong[A-Z]')
  step mutation make mutation ARGS="-layers packages -sample 2 -seed $commit -limit 30m"
  # A quarter of the fixed seeds. Only all of them have each rare event, so 'make full' checks that.
  step sim make sim WHAT=ci ARGS="-from $((1 + 0x${commit:0:4} % 4 * 20)) -n 20 -least 0"
  step race-node make race WHAT=node ARGS="-run '^($node_tests)\$\$'"
  step race make race WHAT=quick PACKAGES="$packages"
}

step programs programs
step promtool unpack promtool promtool prometheus # for the unit tests of the alert rules
side_by_side timed computing
report
