# make prints its targets.
.DEFAULT_GOAL := help
GOFUMPT := mvdan.cc/gofumpt@v0.12.0
LINT := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
VERSITYGW := v1.8.0
# These packages start no goroutines of their own, or run offline: the race detector has nothing to find there.
SEQUENTIAL := schema|nextgen|sharestate|assign|groupconfig|restore|rebalance|acl|record|config|topicconfig|checkpoint|codec|crc|ident|identity|hint|vfs|invariant|bytepool|testkit
# These take longest under the race detector, so they begin first: at the end of the run no processor waits for one of them.
SLOWEST = $(addprefix ./internal/,raft/snapshot raft/raftgroup server/broker)
# The longest come first, so that no other test waits for them at the end.
FIRST = chaos/ crash/ cluster/txn/ cluster/archive/
LONG = $(addprefix test/,$(FIRST)) $(filter-out $(addprefix test/,$(FIRST)),$(sort $(dir $(shell grep -rl '^func TestLong' deploy internal test))))
NIGHTLY = $(sort $(dir $(shell grep -rl '^func TestNightly' deploy internal test)))
FUZZTIME ?= 30s
FUZZREST ?= 10s
STEPS ?= 200
N ?= 1000
LAYERS ?= packages,sim,crash,chaos
SEEDS ?= 50
MINUTES ?= 10

##@ every day

build: ## build bin/chronik
	go build -o bin/chronik ./cmd/chronik

test: ## every test that needs only Go
	go test ./...

lint: ## golangci-lint, and whether gofumpt would change a file
	@test -z "$$(go run $(GOFUMPT) -l . | tee /dev/stderr)" || { echo "not gofumpt'd"; exit 1; }
	go run $(LINT) run ./...

fmt: ## format all files with gofumpt
	go run $(GOFUMPT) -w .

# Under the race detector the tests wait for the processor, so more of them at the same time would only cause timeouts.
race: ## the packages with goroutines under the race detector
	go test -race -vet=off -timeout 20m -parallel $$(getconf _NPROCESSORS_ONLN) $(SLOWEST) ./test/mirror $$(go list ./internal/... | grep -vE '/($(SEQUENTIAL))$$')

long: ## the longer tests of real processes: all named TestLong...
	CHRONIK_TEST_LONG=1 go test -count=1 -p 3 -timeout 30m -v -run '^TestLong' $(addprefix ./,$(LONG)) # they mostly wait

docs: ## write the references of settings, commands and metrics anew
	go run ./cmd/chronik config reference >docs/configuration.md
	go run ./cmd/chronik reference >docs/cli.md
	CHRONIK_TEST_UPDATE=1 CHRONIK_TEST_LONG=1 go test -count=1 -run TestLongCommands ./test/cli

# The quickest come first.
full: lint test console race long compat compat-long compat-schemas txn-peers mirror kill crash sim chaos chaos-rounds txn shares limits balance transfer \
	mutation demo-input start-time bench-guard nightly
full: ## everything; takes hours

##@ real processes under stress

kill: ## kill -9 of random nodes 50 times, and of all nodes 20 times, under load
	CHRONIK_ROUNDS=50 go test -count=1 -timeout 30m -v -run TestKillRounds ./test/chaos
	CHRONIK_ROUNDS=20 go test -count=1 -timeout 30m -v -run TestKillAll ./test/chaos

chaos: ## a storm: all faults in random order for MINUTES (as root also cut networks and full disks)
	CHRONIK_TEST_MINUTES=$(MINUTES) go test -count=1 -timeout 12h -v -run '^TestStorm$$' ./test/chaos

chaos-short: ## a storm of 80 seconds
	CHRONIK_TEST_MINUTES=1.3 go test -count=1 -timeout 20m -v -run '^TestStorm$$' ./test/chaos

chaos-rounds: ## each named chaos test, 20 rounds
	CHRONIK_ROUNDS=$${CHRONIK_ROUNDS:-20} CHRONIK_TEST_LONG=1 go test -count=1 -timeout 180m -v -skip '^TestStorm$$' ./test/chaos

txn: compat ## also Kafka Connect and Flink; then transactions for MINUTES while nodes and clients die
	test/compat/run.sh connect flink
	CHRONIK_TEST_MINUTES=$(MINUTES) go test -count=1 -timeout 12h -v -run '^TestTransactions$$' ./test/chaos

shares: ## a million records through a share group of ten members while nodes and members die
	CHRONIK_TEST_NIGHTLY=1 go test -count=1 -timeout 30m -v -run '^TestNightly' ./test/cluster/shares

balance: ## hundreds of partitions move while nodes come, go and restart; fails if clients wait too long
	CHRONIK_FULL=1 CHRONIK_TEST_LONG=1 CHRONIK_TEST_NIGHTLY=1 go test -count=1 -parallel 1 -timeout 60m -v -run '^TestLong' ./test/cluster/balance

limits: ## ten times the sustained load for a minute; 5,000 idle connections and 500 slow readers
	CHRONIK_TEST_LIMITS=1 go test -count=1 -timeout 30m -v ./test/cluster/limits

transfer: ## a 2 GiB snapshot transfer against a bare copy of the same bytes; kills, reuse, memory
	CHRONIK_TEST_LONG=1 CHRONIK_TEST_TRANSFER_BYTES=$${CHRONIK_TEST_TRANSFER_BYTES:-2147483648} go test -count=1 -timeout 30m -v ./test/cluster/transfer

demo-input: ## every line of GOROOT/src through a cluster while a node dies
	CHRONIK_FULL=1 go test -count=1 -timeout 30m -v -run TestRealInput ./test/cluster/input

start-time: ## exec to first acknowledged record with 5 GB after kill -9
	CHRONIK_TEST_BYTES=5000000000 go test -count=1 -timeout 30m -v ./test/cluster/start

##@ power cuts and simulation

crash: ## cut the power at every step, leave out every sync in turn; all orders of events in a group
	CHRONIK_FULL=1 CHRONIK_TEST_LONG=1 go test -count=1 -timeout 30m -v ./test/crash ./internal/objstore/restore ./internal/coordinator/group/nextgen

sim: ## deterministic simulation: make sim SEED=17 STEPS=340, or make sim N=1000
	go run ./test/sim -steps $(STEPS) $(if $(SEED),-seed $(SEED) -v,-n $(N)) $(SIMFLAGS)

sim-ci: ## 100 simulated seeds, always the same
	go run ./test/sim -steps 150 -n 100 -least 100 $(SIMFLAGS)

sim-new: ## simulated seeds that depend on the date, for MINUTES
	go run ./test/sim -steps $(STEPS) -from $$(date +%y%m%d00000) -n 100000 -for $(MINUTES)m $(SIMFLAGS)

##@ clients and other programs

compat: ## clients in several languages (python3, java, mvn, npm; skips what is missing)
	@test/compat/run.sh

compat-long: ## racks and new groups: more kills, the same on Apache Kafka, a million shared records (java, mvn, python3)
	test/compat/run.sh --install confluent-kafka aiokafka
	CHRONIK_FULL=1 CHRONIK_TEST_CLIENTS='java confluent-kafka aiokafka franz-go sarama' go test -count=1 -timeout 60m -v ./test/compat/groups

compat-schemas: ## the serializers of five libraries while the registry's leader is killed (python3, npm, java, mvn, cc)
	test/compat/run.sh --install schemas-python schemas-kafkajs schemas-java schemas-go
	CHRONIK_TEST_CLIENTS='python kafkajs java go franz-go' go test -count=1 -v -run '^TestClients$$' ./test/compat/schemas

compare-schemas: ## where another schema registry, which must be empty, answers differently (REGISTRY=http://HOST:PORT)
	CHRONIK_TEST_REGISTRY='$(or $(REGISTRY),$(error name an empty registry: REGISTRY=http://HOST:PORT))' go test -count=1 -v -run '^TestOtherRegistry$$' ./test/compat/schemas

txn-peers: ## the same requests to Apache Kafka get the same answers (java, mvn)
	CHRONIK_TEST_KAFKA=1 go test -count=1 -p 1 -timeout 30m -v ./test/compat/peers ./test/harness/apache

mirror: ## take over Apache Kafka 2.2, 3.9 and 4.4 and Chronik under load, with many clients (java, mvn, python3)
	test/compat/run.sh --install java kafka-python confluent-kafka
	CHRONIK_TEST_KAFKA=1 CHRONIK_TEST_LONG=1 CHRONIK_TEST_NIGHTLY=1 go test -count=1 -timeout 60m -v ./test/mirror/takeover

past: ## restore random moments of a cluster with transactions and faults; the records lost with all disks
	CHRONIK_TEST_NIGHTLY=1 go test -count=1 -timeout 60m -v -run '^TestNightly' ./test/cluster/past

mirror-short: ## the commands of docs/migrating.md against Apache Kafka (java, mvn; skipped without them)
	CHRONIK_TEST_KAFKA=1 go test -count=1 -timeout 20m -v -run '^TestManual' ./test/mirror/takeover

s3: ## snapshots in a real S3 server program, versitygw
	@bin=$$(mktemp -d); trap 'rm -rf "$$bin"' EXIT; GOBIN=$$bin go install github.com/versity/versitygw/cmd/versitygw@$(VERSITYGW) && \
	CHRONIK_S3_SERVER=$$bin/versitygw go test -count=1 -v ./test/cluster/s3

console: ## the types of the web console, and whether the program has its newest build (npm)
	cd console && npm ci --no-audit --no-fund && npm run check

pictures: ## make the pictures of the web console in docs/images anew (chromium)
	CHRONIK_TEST_UPDATE=1 go test -count=1 -timeout 20m -run '^TestPictures$$' ./test/console

##@ fuzzing and deliberate bugs

fuzz: ## fuzz decoders of files and frames for FUZZTIME, the others for FUZZREST
	@test/fuzz/run.sh $(FUZZTIME) $(FUZZREST)

fuzz-logins: ## fuzz the parsers of logins for 10 seconds each
	@ONLY='^internal/security/sasl |FuzzLogin' test/fuzz/run.sh 10s

fuzz-long: ## fuzz each target for 10 minutes
	@test/fuzz/run.sh 10m

fuzz-corpus: ## commit-ready inputs from the fuzzing cache into testdata/fuzz
	@test/fuzz/corpus.sh

mutation: ## break the code on purpose and see which tests notice (ONLY=07,12 LAYERS=packages SEEDS=50)
	go run ./test/mutation -only '$(ONLY)' -layers '$(LAYERS)' -seeds '$(SEEDS)'

##@ speed

bench: ## throughput and latency against the bare loop of the same run
	go run ./test/bench

bench-guard: ## fail if a byte or a record costs far more than the bare work in the same run
	go run ./test/bench -rounds 3 -seconds 2 -most 3 -dearest 10

bench-peers: ## beside Apache Kafka and NATS (java, mvn; PART=all ONLY=REGEXP ROUNDS=5 SECONDS=5 WARM=60 BYTES=1000000000)
	go run ./test/bench/peers -part '$(or $(PART),all)' -only '$(ONLY)' -rounds $(or $(ROUNDS),5) -seconds $(or $(SECONDS),5) -warm $(or $(WARM),60) -bytes $(or $(BYTES),1000000000) $(PEERSFLAGS)

bench-txn: ## the cost of transactions (BOOTSTRAP=ADDRESS measures any cluster, also of Apache Kafka)
	go run ./test/bench/txn -bootstrap "$(BOOTSTRAP)"

bench-secure: ## the cost of ACLs and of TLS for clients
	go run ./test/bench/secure

bench-schemas: ## the schema registry: reads, registrations, a change of its leader, memory
	CHRONIK_TEST_BENCH=1 go test -count=1 -v ./test/bench/schemas

bench-search: ## the console's search for records: its speed, and the latency of a producer beside it
	CHRONIK_TEST_BENCH=1 go test -count=1 -v ./test/bench/search

tier: ## tiered storage: cold reads, local disks, a new replica, producers beside cold readers, a clone (BYTES=6400MB)
	CHRONIK_TEST_BENCH=1 CHRONIK_TEST_BYTES=$(or $(BYTES),6400MB) go test -count=1 -timeout 2h -v ./test/bench/tier

bench-snapshot: ## what snapshots cost, and which threshold to choose
	go build -o bin/chronik ./cmd/chronik
	bin/chronik bench snapshot

scale: ## what idle partitions cost three nodes (PARTITIONS=10,100,300,1000,3000)
	go run ./test/bench/scale -partitions $${PARTITIONS:-10,100,300,1000,3000}

size: ## the size of the stripped binary of a release
	@CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o bin/chronik-stripped ./cmd/chronik
	@wc -c <bin/chronik-stripped | awk '{printf "%.1f MiB\n", $$1 / 1048576}'

##@ other

help: ## print the targets
	@awk -F ':.*## ' '/^##@/ {print (n++ ? "\n" : "") substr($$0, 5)} /^[a-z0-9-]+:.*## / {printf "  make %-15s %s\n", $$1, $$2}' Makefile

nightly: ## fuzzing, new simulation seeds, release builds, limits, S3 and the tests of the test tools
	CHRONIK_TEST_NIGHTLY=1 go test -count=1 -timeout 60m -v -run '^TestNightly' $(addprefix ./,$(NIGHTLY))
	CHRONIK_TEST_NIGHTLY=1 CHRONIK_TEST_LONG=1 go test -count=1 -parallel 1 -timeout 60m ./test/chaos ./test/cluster/start ./internal/server/kafka
	$(MAKE) race SEQUENTIAL=none
	$(MAKE) fuzz sim-new s3

release: ## static builds for linux on amd64 and arm64 with checksums, into dist
	@deploy/release.sh

.PHONY: build test lint fmt race long docs full kill chaos chaos-short chaos-rounds txn shares balance limits transfer \
	demo-input start-time crash sim sim-ci sim-new compat compat-long compat-schemas compare-schemas txn-peers mirror mirror-short past s3 console pictures fuzz fuzz-logins fuzz-long fuzz-corpus \
	mutation bench bench-guard bench-peers bench-txn bench-secure bench-schemas bench-search bench-snapshot tier scale size help nightly release
