# 'make' prints the targets. WHAT chooses among the variants of a target, and ARGS adds flags to its last command.
.DEFAULT_GOAL := help
MINUTES ?= 10
STEPS ?= 200
CUTS ?= 100

GOFUMPT := mvdan.cc/gofumpt@v0.12.0
LINT := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0
VERSITYGW := github.com/versity/versitygw/cmd/versitygw@v1.8.0
AZURITE := azurite@3.38.0
KEYCLOAK := org.keycloak:keycloak-quarkus-dist:26.5.6
OPENTOFU := opentofu=1.11.5
ACTIONLINT := actionlint=1.7.12
HELM := kubernetes-helm=4.2.0
PROMETHEUS := prometheus=2.34.0
PYTHON_TYPES := mypy==2.5.0 pytest confluent-kafka
KUBERNETES := kubernetes-server=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16
KUBELET := kubernetes-node=1.34.3 coredns=1.8.4

# Tests with real processes have the build tag long. Those that link a whole node, and other slow ones, have integration.
TEST := go test -tags long,integration -count=1 -v
# $(call variant,DEFAULT) is the command in the variable TARGET.WHAT.
variants = $(sort $(patsubst $@.%,%,$(filter $@.%,$(.VARIABLES))))
variant = $(or $($@.$(or $(WHAT),$1)),$(error WHAT is one of: $(variants))) $(ARGS)
# $(call conda,PACKAGES) installs programs of conda-forge for the command that follows.
conda = dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	micromamba create -q -y -p "$$dir/env" -c conda-forge $1 && PATH="$$dir/env/bin:$$PATH"

##@ every day

build: ## build bin/chronik
	go build -o bin/chronik ./cmd/chronik

check: ## run .ci/run, which must pass before a change lands
	@.ci/run

verify: ## what must pass before an issue is resolved, besides .ci/run (FAILED=1: only those that have not passed at this commit; ONLY='race sim')
	@test/verify.sh

full: ## all other checks; takes hours (FAILED and ONLY as above)
	@test/full.sh

# These programs are projects of users, without a go.sum. So they are checked in a workspace of our modules.
EXAMPLES := examples/go/consumer examples/go/producer examples/testing/go test/suites/bench/testdata/fixture
# The provider's module has no code of ours.
MODULES = $(or $(filter-out examples/% %/provider/,$(dir $(shell git ls-files '*go.mod'))),$(error git lists no go.mod))
lint: ## gofumpt, parentheses in conditions, and golangci-lint on all Go code, in all modules (cc)
	@test -z "$$(go run $(GOFUMPT) -l . | tee /dev/stderr)" || { echo "run 'make fmt'"; exit 1; }
	@go run ./test/tools/parens .
	@for module in $(MODULES); do echo $$module; (cd $$module && go run $(LINT) run ./...) || status=1; done; \
	export GOWORK=$(CURDIR)/tmp/lint.work; mkdir -p tmp && rm -f $$GOWORK && go work init . testkit/go/chroniktest && \
	for dir in $(EXAMPLES); do echo $$dir; go run $(LINT) run $$dir/*.go || status=1; done && exit $${status:-0}

NPM_CI := npm ci --silent --no-audit --no-fund
MYPY := tmp/.mypy/bin/mypy --cache-dir tmp/.mypy/cache --strict --python-version 3.15
types: ## tsc and mypy, and whether the program has the console's newest build (npm, python3)
	cd console && $(NPM_CI) && npm run check
	cd testkit/node && $(NPM_CI) --ignore-scripts && node_modules/.bin/tsc --noEmit
	python3 -m venv --without-pip tmp/.mypy && python3 -m pip --python tmp/.mypy/bin/python install -q --no-compile $(PYTHON_TYPES)
	$(MYPY) testkit/python/chronik testkit/python/backend examples/python/*.py test/suites/bench/testdata/fixture/*.py
	$(MYPY) --follow-imports=silent --untyped-calls-exclude=cluster $(addprefix test/suites/compat/,connect.py debezium.py spark.py)

fmt: ## format all files with gofumpt, and add parentheses where && is mixed with ||
	go run ./test/tools/parens -w .
	go run $(GOFUMPT) -w .

docs: ## write docs/reference and the console's types again
	go run ./cmd/chronik reference >docs/reference/commands.md
	CHRONIK_TEST_UPDATE=1 go test -tags integration -count=1 ./test/suites/reference
	CHRONIK_TEST_UPDATE=1 go test -tags long -count=1 -run '^TestCommands$$' ./test/suites/cli

# The checks of 'go vet' from the sources: macOS with all tests and tags, and the program for Windows. The vet of our
# version of Go does not have scannererr.
systems.vet = go build -C test/tools/systems -o $(CURDIR)/bin/vet . && export CGO_ENABLED=0 && \
	GOOS=darwin GOARCH=arm64 GOFLAGS="$$GOFLAGS -tags=integration,long,bench" bin/vet -scannererr=false ./... && \
	GOOS=windows GOARCH=amd64 bin/vet -scannererr=false -test=false ./cmd/chronik ./internal/cli/...
# Without optimizations, the compiler needs half the time. No file of ours depends on the architecture.
systems.build = CGO_ENABLED=0 GOOS=darwin GOARCH=arm64 go build '-gcflags=all=-N -l -dwarf=false' -o /dev/null ./cmd/chronik
# The code for other systems runs on this one, in a real cluster.
systems.portable = GOFLAGS="$$GOFLAGS '-gcflags=chronik/...=-N -l -dwarf=false'" \
	go test -tags portable -count=1 -vet=off ./internal/base/vfs ./test/suites/cluster
systems.all = $(systems.portable) && $(systems.vet) && $(systems.build)
systems: ## vet for macOS and Windows, compile for macOS, and run their code here (WHAT=build|portable|vet)
	$(call variant,all)

##@ faults

# These packages start no goroutines of their own, or run offline: the race detector has nothing to find there.
SEQUENTIAL := schema|avro|jsonschema|protobuf|nextgen|sharestate|assign|groupconfig|rebalance|acl|record|config|topicconfig|checkpoint|crc|identity|vfs|bytepool|testkit
# Under the race detector the tests wait for the processor, so more of them at the same time would only cause timeouts.
RACE := go test -race -vet=off -timeout 30m -parallel $$(getconf _NPROCESSORS_ONLN)
race.node = $(RACE) -tags integration ./internal/server/broker
race.quick = $(RACE) $$(go list $(or $(PACKAGES),./internal/...) | grep -vE '/($(SEQUENTIAL))$$')
race.all = $(RACE) -tags integration ./internal/...
race: ## the race detector on the quick tests with goroutines (WHAT=node: on those of the node; WHAT=all: on all in internal)
	$(call variant,quick)

sim.seeds = go run ./test/tools/sim -steps $(STEPS) $(if $(SEED),-seed $(SEED) -v,-n $(or $(N),1000))
sim.ci = go run ./test/tools/sim -steps 150 -n 80 -least 80
sim.new = go run ./test/tools/sim -steps $(STEPS) -from $$(date +%y%m%d00000) -n 100000 -for $(MINUTES)m
sim: ## deterministic simulation (N=1000, or SEED=17 STEPS=340; WHAT=ci: fixed seeds; WHAT=new: today's, for MINUTES)
	$(call variant,seeds)

crash: ## cut the power at every step, leave out every sync in turn; all orders of events in a group
	CHRONIK_FULL=1 CHRONIK_TEST_LONG=1 go test -tags integration -count=1 -timeout 30m -v \
		./test/suites/crash ./internal/objstore/restore ./internal/coordinator/group/nextgen

CHAOS := $(TEST) -timeout 12h ./test/suites/chaos
# All faults in random order. As root, also cut networks and full disks.
chaos.storm = CHRONIK_TEST_MINUTES=$(MINUTES) $(CHAOS) -run '^TestStorm$$'
# kill -9 of random nodes 50 times, and of all nodes 20 times.
chaos.kill = CHRONIK_ROUNDS=50 $(CHAOS) -run TestKillRounds && CHRONIK_ROUNDS=20 $(CHAOS) -run TestKillAll
# Each named test, 20 times.
chaos.rounds = CHRONIK_ROUNDS=$${CHRONIK_ROUNDS:-20} $(CHAOS)
# Transactions of all clients while nodes and clients die. run.sh installs the clients.
chaos.txn = test/suites/compat/run.sh && CHRONIK_TEST_MINUTES=$(MINUTES) $(CHAOS) -run '^TestTransactions$$'
# An application runs while an operator does the manual's procedures in random order, with faults.
chaos.operator = CHRONIK_TEST_MINUTES=$(MINUTES) $(CHAOS) -run '^TestOperator$$'
# Power cuts of all nodes on ext4 and XFS. It needs root. Like a release, the program is built without cgo.
chaos.power = CGO_ENABLED=0 CHRONIK_TEST_CUTS=$(CUTS) $(CHAOS) -run '^TestPowerCuts$$'
# Unreadable sectors in each kind of file on all nodes, on the same drives.
chaos.sectors = CGO_ENABLED=0 CHRONIK_TEST_SECTORS=1 $(CHAOS) -run '^TestUnreadableSectors$$'
chaos: ## real nodes under load and faults, for MINUTES (WHAT=storm|txn|operator), in rounds (WHAT=kill|rounds|sectors) or CUTS (WHAT=power)
	$(call variant,storm)

# These tests are benchmarks, too: they judge times.
STRESS := CHRONIK_TEST_TIMES=1 $(TEST) -timeout 60m
# Hundreds of partitions move while nodes come, go and restart. It fails if clients wait too long.
stress.balance = CHRONIK_FULL=1 $(STRESS) -parallel 1 ./test/suites/cluster/nodes \
	-run '^Test(GrowAndShrink|RollingRestart|Drain|KillsDuringADrain|CancelledMove)$$'
# Every line of GOROOT/src goes through a cluster while a node dies.
stress.input = CHRONIK_FULL=1 $(STRESS) ./test/suites/cluster/nodes -run '^TestRealInput$$'
# Ten times the sustained load for a minute; 5,000 idle connections and 500 slow readers.
stress.limits = CHRONIK_FULL=1 $(STRESS) ./test/suites/cluster/clients -run '^TestFull_(Crowd|Overload)$$'
# Random recovery points of a cluster with transactions and faults; the records that are lost with all disks.
stress.past = CHRONIK_FULL=1 $(STRESS) ./test/suites/cluster/objstore -run '^TestFull_(Past|AllDisksLost)$$'
# A million records go through a share group of ten members while nodes and members die.
stress.shares = CHRONIK_FULL=1 $(STRESS) ./test/suites/cluster/clients -run '^TestFull_MillionRecords$$'
# From the exec to the first acknowledged record, with 5 GB after kill -9.
stress.start = CHRONIK_TEST_BYTES=$${CHRONIK_TEST_BYTES:-5000000000} $(STRESS) ./test/suites/cluster/nodes -run '^TestFirstRecord'
# A snapshot of 2 GiB against a bare copy of the same bytes; kills, reuse, memory.
stress.transfer = CHRONIK_TEST_BYTES=$${CHRONIK_TEST_BYTES:-2147483648} $(STRESS) ./test/suites/cluster/transfer
stress: ## tests of real nodes at their full size (WHAT=balance|input|limits|past|shares|start|transfer)
	$(call variant)

fuzz: ## fuzz the decoders of files and frames for 30 seconds, the others for 10 (ARGS=10m; ONLY=REGEXP)
	@test/tools/fuzz/run.sh $(or $(ARGS),30s 10s)

fuzz-corpus: ## keep the inputs that fuzzing has found in the repository
	@test/tools/fuzz/corpus.sh

mutation: ## break the code on purpose and see which tests notice (ARGS='-only 07,12 -layers packages')
	go run ./test/tools/mutation $(ARGS)

##@ other programs

KAFKA := CHRONIK_TEST_KAFKA=1 $(TEST) -timeout 60m
# Clients in several languages. It skips those whose tools are missing.
compat.clients = test/suites/compat/run.sh
# Kafka Connect, Debezium, Flink, Spark and Spring, while nodes are killed. Connect and Flink use TLS, SCRAM and ACLs,
# and continue after a cutover. Debezium needs PostgreSQL's server programs.
compat.connect = test/suites/compat/run.sh connect debezium flink spark spring
# Racks and the consumer protocol: more kills, the same on Apache Kafka, a million shared records.
compat.groups = test/suites/compat/run.sh --install confluent-kafka aiokafka && CHRONIK_FULL=1 \
	CHRONIK_TEST_CLIENTS='java confluent-kafka aiokafka franz-go sarama' $(TEST) -timeout 60m ./test/suites/compat/groups
# Idempotent producers with latency, refused records and killed nodes: more rounds, and the short form on Apache Kafka.
compat.latency = test/suites/compat/run.sh --install confluent-kafka && \
	export CHRONIK_TEST_CLIENTS='java confluent-kafka franz-go' && \
	CHRONIK_FULL=1 $(TEST) -timeout 60m ./test/suites/compat/latency && $(KAFKA) ./test/suites/compat/latency -run '^TestKafka$$'
# Workers of share groups: a job of ten minutes, and their pauses after each kind of fault.
compat.queues = test/suites/compat/run.sh --install queues-java confluent-kafka && CHRONIK_FULL=1 \
	CHRONIK_TEST_CLIENTS='java confluent-kafka franz-go' $(TEST) -timeout 60m ./test/suites/compat/queues
# Kafka Streams with its own protocol: more kills, queries, static members, Kafka's tool, bad input, and a cutover.
compat.streams = test/suites/compat/run.sh --install streams && CHRONIK_FULL=1 CHRONIK_TEST_CLIENTS=java \
	$(KAFKA) ./test/suites/compat/streams
# The same requests to Apache Kafka get the same answers.
compat.kafka = $(KAFKA) -p 1 ./test/suites/compat/peers ./test/lib/harness/apache && \
	$(KAFKA) ./test/suites/secure -run '^TestImportFromKafka$$'
# The commands of docs/migrate/from-kafka.md against Apache Kafka.
compat.migrating = $(KAFKA) -vet=off ./test/suites/cluster/mirror -run '^TestManual'
# Takeovers of Apache Kafka 2.2, 3.9 and 4.4 and of Chronik under load, with many clients, and their rollback.
compat.mirror = test/suites/compat/run.sh --install java kafka-python confluent-kafka && \
	CHRONIK_FULL=1 $(KAFKA) ./test/suites/cluster/mirror
# MirrorMaker 2 at its defaults copies from Apache Kafka, through a rolling restart and a replaced disk.
compat.mirrormaker = $(KAFKA) ./test/suites/compat/mirrormaker
# Where another schema registry, which must be empty, answers differently.
compat.registry = CHRONIK_TEST_REGISTRY='$(or $(REGISTRY),$(error name an empty registry: REGISTRY=http://HOST:PORT))' \
	$(TEST) ./test/suites/compat/schemas -run '^TestOtherRegistry$$'
# Backups and tiers in a real S3 server program.
compat.s3 = bin=$$(mktemp -d) && trap 'rm -rf "$$bin"' EXIT && GOBIN=$$bin go install $(VERSITYGW) && \
	CHRONIK_TEST_S3_SERVER=$$bin/versitygw $(TEST) ./test/suites/cluster/objstore -run '^TestS3'
# Backups and tiers in Microsoft's emulator of Azure Blob Storage.
compat.azure = dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	npm install --prefix "$$dir" --ignore-scripts --no-audit --no-fund $(AZURITE) && \
	CHRONIK_TEST_AZURITE=$$dir/node_modules/.bin/azurite-blob $(TEST) -timeout 20m ./test/suites/cluster/objstore -run '^TestAzure'
# The serializers of five libraries while the registry's leader is killed. One of them needs cc.
compat.schemas = test/suites/compat/run.sh --install schemas-python schemas-kafkajs schemas-java schemas-go && \
	CHRONIK_TEST_CLIENTS='python kafkajs java go franz-go' $(TEST) ./test/suites/compat/schemas -run '^Test(Clients|Encoded)$$'
# The console signs in at a real OIDC provider, in chromium and behind nginx.
compat.sso = test/suites/console/signon.sh $(TEST) ./test/suites/console -run '^TestSingleSignOn$$'
# Tokens and single sign-on with a real Keycloak, first with its defaults.
compat.keycloak = dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && \
	mvn -q -B dependency:copy -Dartifact=$(KEYCLOAK):tar.gz -DoutputDirectory="$$dir" && \
	tar -xzf "$$dir"/*.tar.gz -C "$$dir" --strip-components 1 && \
	CHRONIK_TEST_KEYCLOAK=$$dir $(TEST) -timeout 30m ./test/suites/secure -run '^TestKeycloak$$'
# Terraform's Kafka provider, in OpenTofu from micromamba, and the OpenTelemetry Collector. Both are compiled first.
compat.tools = $(call conda,$(OPENTOFU)) && export PATH CHRONIK_TEST_TOOLS="$$dir" && \
	go -C test/suites/compat/tools/provider build -o "$$dir" github.com/Mongey/terraform-provider-kafka && \
	go -C test/suites/compat/tools/collector build -o "$$dir" . && $(TEST) ./test/suites/compat/tools
# The Helm chart in a real API server, from micromamba.
compat.kubernetes = $(call conda,$(HELM) $(KUBERNETES)) CHRONIK_TEST_HELM=1 \
	go test -tags integration -count=1 -v -timeout 20m ./deploy -run '^Test(Chart|APIServer)'
# The chart and its manual under a real kubelet, in a sandbox. It needs root and apt. The parts mostly wait.
compat.kubelet = $(call conda,$(HELM) $(KUBERNETES) $(KUBELET)) CHRONIK_TEST_HELM=1 LIMIT=3000 \
	go test -tags integration -count=1 -v -parallel 3 -timeout 45m -exec $(CURDIR)/test/tools/engines/kubernetes.sh \
	./deploy -run '^TestKubelet$$'
# The alert rules in Prometheus from micromamba, beside real nodes. It needs root and kcat. The clusters mostly wait.
compat.alerts = $(call conda,$(PROMETHEUS)) CHRONIK_TEST_PROMETHEUS=1 \
	$(TEST) -parallel 8 -timeout 30m ./test/suites/compat/alerts
compat: ## with python3, java, mvn, npm (WHAT=alerts|azure|clients|connect|groups|kafka|keycloak|kubelet|kubernetes|latency|migrating|mirror|mirrormaker|queues|registry|s3|schemas|sso|streams|tools)
	$(call variant,clients)

examples: ## run the examples of the quick start (python3, java, mvn, npm)
	examples/run.sh

packages: ## install the packages of testkit into empty projects, and test them
	examples/testing.sh

chart.check = $(call conda,$(HELM)) CHRONIK_TEST_HELM=1 go test -tags integration -count=1 -vet=off ./deploy -run '^TestChart'
chart.write = export CHRONIK_TEST_UPDATE=1 && $(chart.check)
chart: ## check the Helm chart with micromamba's Helm (WHAT=write: make deploy/kubernetes.yaml from it)
	$(call variant,check)

# The engine runs in namespaces of its own, and pulls nothing. The build from the sources takes about ten CPU minutes.
DOCKER := test/tools/engines/docker.sh $(TEST) -vet=off -timeout 1h ./deploy -run
docker.manual = $(DOCKER) '^TestDocker$$'
docker.build = LIMIT=3600 CHRONIK_FULL=1 $(DOCKER) '^TestFull_Dockerfile$$'
docker.arm64 = LIMIT=3600 CHRONIK_FULL=1 $(DOCKER) '^TestFull_Arm64$$'
docker: ## the manual's containers in a real Docker engine (root on Debian, micromamba, cc, kcat; WHAT=build: the whole Dockerfile; WHAT=arm64)
	$(call variant,manual)

pictures: ## make the pictures of the web console in docs/images again (chromium)
	CHRONIK_TEST_UPDATE=1 go test -tags long -count=1 -timeout 20m -run '^TestPictures$$' ./test/suites/console

##@ speed and releases

# Unless GOTMPDIR names a place, the data goes to this disk, because the directory for temporary files may be in memory.
BENCH := mkdir -p tmp && GOTMPDIR='$(or $(GOTMPDIR),$(CURDIR)/tmp)' go test -tags bench -count=1 -v -timeout 2h ./test/suites/bench
# The least speed of repeated reads, as a share of that of a bare sendfile. Half of their usual speed is below it.
LEAST_READS := 0.4
bench.all = test/suites/bench/all.sh
bench.console = CHRONIK_FULL=1 go test -tags long -count=1 -v -run '^TestFull_Keys$$' ./test/suites/console
bench.counting = go test -run '^$$' -bench Meter ./internal/server/traffic && \
	go test -tags integration -count=1 -v -run '^TestCostOfCounting$$' ./internal/server/broker -pairs 400
bench.degraded = $(bench.peers) -part degraded
bench.disk = $(BENCH) -run '^TestDisk$$'
bench.erase = $(BENCH) -run '^TestErase$$'
bench.fairness = $(bench.peers) -part fairness
bench.fixture = test/suites/bench/fixture.sh && $(BENCH) -run '^TestFixture$$'
bench.floods = $(BENCH) -run '^TestFloods$$'
bench.guard = $(BENCH) -run '^Test(Disk|Reads)$$' -rounds 3 -seconds 2 -most 3 -dearest 10 -least-reads $(LEAST_READS)
bench.jobs = $(BENCH) -run '^TestJobs' -rounds 3
bench.lag = $(BENCH) -run '^TestLag$$' -seconds 30
bench.peers = go build -C test/tools/compare -o $(CURDIR)/bin/compare . && bin/compare
bench.reads = $(BENCH) -run '^TestReads$$' -least-reads $(LEAST_READS)
bench.recovery = $(bench.peers) -part recovery
LAST_RELEASE = $(shell sed -n 's/^const LastRelease = "\(.*\)"/\1/p' test/lib/harness/release.go)
bench.release = rm -rf tmp/bench-release && mkdir -p tmp/bench-release/.source && \
	git archive $(LAST_RELEASE) | tar -x -C tmp/bench-release/.source && \
	go build -C tmp/bench-release/.source -buildvcs=false -o $(CURDIR)/bin/chronik-release ./cmd/chronik && \
	rm -r tmp/bench-release/.source && \
	$(bench.peers) -peers chronik -build release=bin/chronik-release -results tmp/bench-release -least 0.9
bench.replay = $(BENCH) -run '^TestReplay$$'
bench.replicas = $(bench.peers) -part replicas -away 2s
bench.scale = $(BENCH) -run '^TestScale$$' -seconds 20
bench.schemas = $(BENCH) -run '^TestSchemas$$'
bench.search = $(BENCH) -run '^TestSearch$$'
bench.secure = $(BENCH) -run '^TestSecure$$' -rounds 10
bench.segments = $(BENCH) -run '^TestSegments$$'
bench.size = CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o bin/chronik-stripped ./cmd/chronik && \
	wc -c <bin/chronik-stripped | awk '{printf "%.1f MiB\n", $$1 / 1048576}'
bench.snapshot = go build -o bin/chronik ./cmd/chronik && bin/chronik bench snapshot
# A profile has 100 samples for a second of CPU time, so a small stage needs this long.
bench.stages = $(bench.peers) -part stages -peers chronik -rounds 3 -seconds 8
bench.tier = $(BENCH) -run '^TestTier'
bench.txn = $(bench.peers) -part transactions -peers chronik -warm 20 -results tmp/bench-txn
# The tests whose times the manual promises, one after the other.
bench.times = CHRONIK_TEST_TIMES=1 $(TEST) -p 1 -parallel 1 -timeout 2h ./internal/cluster/metadata \
	$(addprefix ./test/suites/,chaos console secure cluster/nodes cluster/clients cluster/objstore cluster/mirror)
bench.validation = $(BENCH) -run '^TestValidation$$' -seconds 2
bench.zones = $(BENCH) -run '^TestZones$$'
bench: ## measure (WHAT=all|console|counting|degraded|disk|erase|fairness|fixture|floods|guard|jobs|lag|peers|reads|recovery|release|replay|replicas|scale|schemas|search|secure|segments|size|snapshot|stages|tier|times|txn|validation|zones; ARGS=FLAGS)
	$(call variant,disk)

release.all = deploy/release.sh
release.local = PACKAGES=$${PACKAGES:-auto} SYSTEMS=$$(go env GOHOSTOS) ARCHS=$$(go env GOHOSTARCH) deploy/release.sh
release: ## archives, packages, images, the Helm chart and the packages for tests, into dist (WHAT=local: only for this machine)
	@$(call variant,all)

testkit: build ## only the packages for tests, for this machine, into dist (PACKAGES='java node': only these)
	@PACKAGES=$${PACKAGES:-auto} deploy/package/languages.sh dist "$$(go env GOHOSTOS)-$$(go env GOHOSTARCH)=$(CURDIR)/bin/chronik"

module: ## give the Go module its public path, once (ADDRESS=HOST/PATH)
	@deploy/module.sh

publish: ## upload the release in dist; docs/internals/releasing.md has the settings (ARGS=STEPS)
	@deploy/publish.sh $(ARGS)

workflows: ## check the workflows for GitHub with micromamba's actionlint
	$(call conda,$(ACTIONLINT)) actionlint .github/workflows/*.yml

help: ## print the targets
	@awk -F ':.*## ' '/^##@/ {print (n++ ? "\n" : "") substr($$0, 5)} /^[a-z-]+:.*## / {printf "  make %-12s %s\n", $$1, $$2}' Makefile

.PHONY: build verify full lint types fmt docs systems race sim crash chaos stress fuzz fuzz-corpus mutation compat examples \
	packages chart docker pictures bench release testkit module publish workflows check help
