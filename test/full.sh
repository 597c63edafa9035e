#!/usr/bin/env bash
# 'make full': the checks that take hours. Run it before a release, after .ci/run and 'make verify'.
cd "$(dirname "$0")/.." || exit
. test/tools/steps.sh full

step systems make systems
step workflows make workflows
step examples make examples
step packages make packages
for what in build arm64; do step "docker-$what" make docker WHAT=$what; done
# No other step has all tests of these packages.
step suites env CHRONIK_TEST_LONG=1 go test -tags integration,long -v -p 1 ./deploy ./test/suites/compat{,/schemas}
step large env CHRONIK_FULL=1 CHRONIK_TEST_LONG=1 go test -tags integration,long -v -p 1 -timeout 2h \
  -run '^TestFull_|^TestLongWorstRequests$' -skip '^TestFull_ClusterDoesNotAge$' ./...
step aging env CHRONIK_FULL=1 go test -tags integration -v -timeout 8h -run '^TestFull_ClusterDoesNotAge$' \
  ./internal/server/integration
step race make race WHAT=all
step crash make crash
step sim make sim
step corruption make sim N=2000 ARGS='-- -always corruption'
step new-seeds make sim WHAT=new
step fuzz make fuzz
step mutation make mutation ARGS='-limit 10m'
for what in kill storm rounds txn operator; do step "chaos-$what" make chaos WHAT=$what; done
step chaos-power make chaos WHAT=power CUTS=1000
for what in shares limits balance transfer input start; do step "stress-$what" make stress WHAT=$what; done
for what in alerts connect groups latency queues streams schemas sso keycloak tools kafka migrating mirror mirrormaker kubernetes kubelet s3 azure; do
  step "compat-$what" make compat WHAT=$what
done
for what in guard times; do step "bench-$what" make bench WHAT=$what; done
report
