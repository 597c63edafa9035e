#!/usr/bin/env bash
# The client matrix: each client produces and consumes numbered records against three
# nodes. Installs the clients it needs; says plainly what it skips. Args: client names.
# With --install before the names, it only installs them, for test/suites/cluster/mirror, groups, latency, queues, schemas and streams.
# With --short before the names, it leaves out the tests of groups, latency, operations and queues, which take minutes.
set -uo pipefail
cd "$(dirname "$0")"
here=$PWD
root=$(cd ../../.. && pwd)
n=${RECORDS:-10000}
passed=0 failed=0 skipped=0
short=false
if [ "${1:-}" = --short ]; then
  short=true
  shift
fi

venv() { # venv NAME PACKAGE...: makes .venv-NAME, once. A pip of its own would take longer than the packages
  local dir=.venv-$1
  [ -e "$dir/.done" ] || { python3 -m venv --without-pip "$dir" && python3 -m pip --python "$dir/bin/python" install -q "${@:2}" && touch "$dir/.done"; }
}

old_kafka_python() { # its copy of six cannot be imported since Python 3.12, so it gets a newer one
  venv kafka-python-2.0.2 kafka-python==2.0.2 six==1.17.0 &&
    (cd .venv-kafka-python-2.0.2/lib/python*/site-packages && cp six.py kafka/vendor/)
}

classes() { # classes DIRECTORY GOAL...: fetches the libraries of its pom.xml and compiles its classes, each only after a change
  local dir=$1/target
  [ "$dir/classpath" -nt "$1/pom.xml" ] ||
    (cd "$1" && mvn -q -B "${@:2}" dependency:build-classpath -Dmdep.outputFile=target/classpath) || return 1
  if [ -d "$1/src" ] && { [ ! -e "$dir/compiled" ] || [ -n "$(find "$1/src" -newer "$dir/compiled")" ]; }; then
    javac -d "$dir/classes" -cp "$(cat "$dir/classpath")" "$1"/src/main/java/*.java && touch "$dir/compiled"
  fi
}

want() { # these take long: they run only by name
  [[ " ${chosen[*]} " == *" $1 "* ]] || { [ ${#chosen[@]} -eq 0 ] && [[ " connect debezium flink spark spring schemas-java schemas-go " != *" $1 "* ]]; }
}

prepare() { # prepare NAME TOOL COMMAND...: installs what the checks of a client need, beside the checks before them
  want "$1" || return
  command -v "$2" >/dev/null || { skip "$1" "$2 is not installed"; return; }
  "${@:3}" >"$data/$1.prepared" 2>&1 &
  preparing[$1]=$!
}

prepared() { # prepared NAME: waits until it is installed
  [ -n "${preparing[$1]:-}" ] || return 1
  wait "${preparing[$1]}" && return
  cat "$data/$1.prepared" >&2
  skip "$1" "not installable here"
  return 1
}

check() { # check NAME COMMAND...
  local name=$1
  shift
  if timeout "${limit:-240}" "$@"; then
    passed=$((passed + 1))
  else
    echo "FAIL $name"
    failed=$((failed + 1))
  fi
}

later() { # later NAME COMMAND...: as check, but beside the checks that follow. Most of them wait most of the time
  timeout 240 "${@:2}" >"$data/$1.out" 2>&1 &
  beside+=("$1=$!")
}

ended() { # waits for the commands of later
  local each
  for each in "${beside[@]}"; do
    if wait "${each#*=}"; then
      passed=$((passed + 1))
    else
      echo "FAIL ${each%=*}"
      failed=$((failed + 1))
    fi
    cat "$data/${each%=*}.out"
  done
}

tool() { # tool NAME COMMAND...: as check, for a program that logs much. Its warnings stay in NAME/target/stderr
  local before=$failed log=$1/target/stderr
  limit=${limit:-400} check "$@" 2>"$log"
  [ $failed -eq "$before" ] || tail -n 100 "$log"
}

alone() { # alone NAME ARGUMENT...: runs a class of NAME with a cluster of its own, whose nodes it may kill
  tool "$1" "$root/bin/chronik" dev run --data-dir "$data/$1" -- java -Xmx512m -XX:TieredStopAtLevel=1 \
    -cp "$1/target/classes:$(cat "$1/target/classpath")" "${@:2}" "$root/bin/chronik"
}

skip() { echo "SKIP $1: $2"; skipped=$((skipped + 1)); }

data=$(mktemp -d)
base=${BASE_PORT:-$((21000 + RANDOM % 11000))} # the system gives ports from 32768 on to outgoing connections
clusters=() beside=() libraries=() chosen=("$@")
declare -A preparing
trap 'kill -INT "${clusters[@]}" 2>/dev/null; wait "${clusters[@]}" 2>/dev/null; rm -rf "$data"' EXIT

cluster() { # cluster NAME PORT FLAGS...: starts a cluster and sets boot
  local dir=$data/$1 port=$2
  shift 2
  mkdir "$dir" && touch "$dir/dev.out"
  "$root/bin/chronik" dev --data-dir "$dir" --base-port "$port" "$@" >"$dir/dev.out" 2>&1 &
  clusters+=($!)
  for _ in $(seq 600); do
    grep -q 'ready after' "$dir/dev.out" && break
    kill -0 "${clusters[-1]}" 2>/dev/null || { cat "$dir/dev.out"; return 1; }
    sleep 0.1
  done
  boot=127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))
}

secured() { # starts a node with TLS, logins and ACLs in $data/secure, once: see security.py
  local dir=$data/secure cli=$root/bin/chronik port=$((base + 30))
  secure=127.0.0.1:$port
  [ ! -d "$dir" ] || return 0
  mkdir "$dir"
  local at=(--node-id 1 --data-dir "$dir/data" --kafka-addr "$secure" --advertised-addr "$secure"
    --raft-addr "127.0.0.1:$((port + 5))" --admin-addr "127.0.0.1:$((port + 6))")
  "$cli" cert ca --out "$dir/ca" && "$cli" cert ca --out "$dir/other" && "$cli" cert node --ca "$dir/ca" "${at[@]}" --out "$dir/node" || return 1
  "$cli" start "${at[@]}" --set kafka.security=sasl_ssl --set kafka.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512 \
    --set "kafka.listeners=plain=sasl_plaintext://127.0.0.1:$((port + 1)),tls=ssl://127.0.0.1:$((port + 2)),open=plaintext://127.0.0.1:$((port + 3)),unnamed=sasl_ssl://127.0.0.2:$((port + 4))?advertised=localhost:$((port + 4))" \
    --set raft.tls=required --set admin.security=open --set kafka.client_cert=none --set node.require_format=false \
    --set "tls.cert=$dir/node/node.crt" --set "tls.key=$dir/node/node.key" --set "tls.ca=$dir/ca/ca.crt" >"$dir/node-1.log" 2>&1 &
  clusters+=($!)
  for _ in $(seq 600); do
    grep -q 'serving Kafka clients' "$dir/node-1.log" && break
    kill -0 "${clusters[-1]}" 2>/dev/null || { cat "$dir/node-1.log"; return 1; }
    sleep 0.1
  done
  echo secret-0 | "$cli" user create admin --superuser --password-file - --print java --local "$dir/data" --out "$dir/admin.properties" || return 1
  local admin=(--client "$dir/admin.properties")
  "$cli" topic create open "${admin[@]}" && "$cli" topic create closed "${admin[@]}" &&
    "$cli" acl create --user ANONYMOUS --produce open "${admin[@]}" &&
    "$cli" acl mode on "${admin[@]}"
}

security() { # security NAME COMMAND...: logins, TLS and ACLs with a client
  # Each client has a user of its own: the node lets the clients of one address and user wait longer after each wrong password.
  if secured >"$data/secured.out" 2>&1 && echo secret-1 | "$root/bin/chronik" user create "$1" --password-file - --client "$data/secure/admin.properties" &&
    "$root/bin/chronik" acl create --user "$1" --produce open --client "$data/secure/admin.properties"; then
    later "$1-security" python3 security.py "$data/secure" "$secure" "$@"
  else
    cat "$data/secured.out"
    echo "FAIL $1-security: no node with TLS"
    failed=$((failed + 1))
  fi
}

printed() { # printed FORMAT COMMAND...: runs the settings that 'chronik user create --print' writes
  later "printed-$1" python3 printed.py "$data/secure" "$root/bin/chronik" "$@"
}

compacted() { # compacted NAME COMMAND...: a client reads topics that were compacted; COMMAND gets the brokers, a topic and a file
  local name=$1 topic
  shift
  if [ ! -e "$data/sparse" ]; then # the first client writes the topics: one whose segments were joined, and one with single batches
    (cd "$root" && go run -tags long ./test/suites/compat/compacted "$boot" joined >"$data/joined" && go run -tags long ./test/suites/compat/compacted "$boot" sparse segment.bytes=300 >"$data/sparse") || {
      echo "FAIL $name-compacted: the topic is not compacted"
      failed=$((failed + 1))
      return
    }
  fi
  for topic in joined sparse; do
    later "$name-$topic" "$@" "$boot" $topic "$data/$topic"
  done
}

prepare kafka-python-2.0.2 python3 old_kafka_python
prepare kafka-python python3 venv kafka-python kafka-python
prepare confluent-kafka python3 venv confluent-kafka confluent-kafka
prepare aiokafka python3 venv aiokafka aiokafka
prepare kafkajs npm eval '[ -d node_modules/kafkajs ] || npm install --silent --no-save --no-package-lock --prefix . kafkajs@2.2.4'
prepare java mvn classes java dependency:copy@old
prepare connect mvn classes connect
for dir in /usr/lib/postgresql/*/bin; do PATH=$PATH:$dir; done # Debian keeps the server's programs there
prepare debezium initdb classes debezium
prepare flink mvn classes flink
prepare spark mvn classes spark
prepare spring mvn classes spring
prepare queues-java mvn classes queues/java
prepare streams mvn classes streams/java
prepare schemas-python python3 venv schemas --no-compile --no-deps -r schemas/python/requirements.txt
prepare schemas-kafkajs npm eval '[ -d schemas/kafkajs/node_modules/avsc ] || npm install --silent --no-audit --no-package-lock --prefix schemas/kafkajs'
prepare schemas-java mvn classes schemas/java
prepare schemas-go cc go -C schemas/confluent-go build -o client .
if [ "${1:-}" = --install ]; then
  for name in "${@:2}"; do prepared "$name"; done
  exit 0
fi
(cd "$root" && go build -o bin/chronik ./cmd/chronik) || exit 1
cluster clients "$base" --set topic.default_partitions=4 --set log.cleaner.backoff.ms=500 || exit 1

if prepared kafka-python-2.0.2; then
  py=$here/.venv-kafka-python-2.0.2/bin/python
  check kafka-python-2.0.2-0.10 "$py" kafka_python.py "$boot" kp-old-fixed "$n" 0.10.0
  check kafka-python-2.0.2 "$py" kafka_python.py "$boot" kp-old-detect "$n"
  check kafka-python-2.0.2-restarts "$py" lifecycle.py
  compacted kafka-python-2.0.2 "$py" compacted.py kafka-python
  security kafka-python-2.0.2 "$py" security_kafka_python.py
fi
if prepared kafka-python; then
  py=$here/.venv-kafka-python/bin/python
  check kafka-python "$py" kafka_python.py "$boot" kp-new "$n"
  later kafka-python-transactions "$py" kafka_python_txn.py "$boot" kp-txn
  compacted kafka-python "$py" compacted.py kafka-python
  security kafka-python "$py" security_kafka_python.py
  printed python "$py"
fi
if prepared confluent-kafka; then
  py=$here/.venv-confluent-kafka/bin/python
  check confluent-kafka "$py" confluent.py "$boot" confluent "$n"
  check confluent-kafka-missing "$py" missing.py "$boot"
  later confluent-kafka-transactions "$py" confluent_txn.py "$boot" confluent-txn
  compacted confluent-kafka "$py" compacted.py confluent-kafka
  security confluent-kafka "$py" security_confluent.py
  libraries+=(confluent-kafka)
fi
! prepared aiokafka || libraries+=(aiokafka)
! want go || libraries+=(franz-go sarama)
if command -v python3 >/dev/null; then # security.py and printed.py need it
  if want go && (cd "$root" && go build -tags long -o "$data/security_go" ./test/suites/compat/security_go); then
    security franz-go "$data/security_go" franz-go
    security sarama "$data/security_go" sarama
    printed go go -C "$root" run
  fi
  if want kcat; then
    command -v kcat >/dev/null || apt-get install -qy kcat >&2 || { apt-get update -q && apt-get install -qy kcat; } >&2
    if command -v kcat >/dev/null; then
      security kcat python3 security_kcat.py
      printed librdkafka kcat -P -t open -F
    else skip kcat "not installable here"; fi
  fi
fi
if prepared kafkajs; then
  later kafkajs-transactions node kafkajs_txn.js "$boot" kafkajs-txn
  later kafkajs-repeat node kafkajs_repeat.js "$boot" kafkajs-repeat
  compacted kafkajs node compacted.js
  security kafkajs node security_kafkajs.js
  printed js env NODE_PATH="$here/node_modules" node
fi
! prepared streams || later streams env CHRONIK_TEST_CLIENTS=java go -C "$root" test -tags long -count=1 -vet=off -run '^TestKills$' ./test/suites/compat/streams
if prepared java; then
  classes=java/target/classes:$(cat java/target/classpath)
  quick=(java -Xmx256m -XX:TieredStopAtLevel=1 -cp "$classes")
  old=(java -Xmx256m -XX:TieredStopAtLevel=1 -cp "java/target/old/kafka-clients-2.8.2.jar:$classes")
  later java-streams "${quick[@]}" -Djava.io.tmpdir="$data" WordCount "$boot" words "$root/bin/chronik"
  compacted java "${quick[@]}" Compacted
  compacted java-2.8 "${old[@]}" Compacted
  security java "${quick[@]}" Security
  check java java -Xmx256m -cp "$classes" Compat "$boot" java "$n"
  later java-peers env CHRONIK_TEST_KAFKA=1 go -C "$root" test -tags long -count=1 -run '^Test(Decisions|Unserved)$' ./test/suites/compat/peers
  check java-missing java -Xmx256m -cp "$classes" Missing "$boot"
  check java-statics java -Xmx256m -cp "$classes" Statics "$boot" statics
  check java-transactions "${quick[@]}" Transactions "$boot" java-txn
  later java-2.8-transactions "${old[@]}" Transactions "$boot" java-old-txn
  check java-settings java -Xmx256m -cp "$classes" Settings "$boot" java
  # The test chooses the order of the replicas.
  cluster tools "$((base + 10))" --nodes 4 --snapshot-threshold 20 --set cluster.balance_leaders=false || exit 1
  check java-tools "${quick[@]}" Tools "$boot" "$root/bin/chronik"
  libraries+=(java)
fi
! prepared connect || limit=600 tool connect python3 connect.py "$(cat connect/target/classpath)"
! prepared debezium || tool debezium python3 debezium.py "$(cat debezium/target/classpath)"
! prepared flink || limit=900 check flink env CHRONIK_TEST_CLIENTS=java go -C "$root" test -tags long -count=1 -vet=off -timeout 15m ./test/suites/compat/flink
! prepared spark || tool spark python3 spark.py "$here/spark/target/classes:$(cat spark/target/classpath)"
! prepared spring || alone spring Shop
ended
if ! $short && [ ${#libraries[@]} -gt 0 ]; then # alone, because on a machine that is too busy the heartbeats of librdkafka time out
  limit=600 check groups env CHRONIK_TEST_CLIENTS="${libraries[*]}" go -C "$root" test -tags long -count=1 -vet=off -run '^Test(OneKill|Streams)$' ./test/suites/compat/groups
fi
distant=()
for name in java confluent-kafka franz-go; do
  [[ " ${libraries[*]} " != *" $name "* ]] || distant+=("$name")
done
if ! $short && [ ${#distant[@]} -gt 0 ]; then # alone, because other work lowers the number of batches in flight
  limit=600 check latency env CHRONIK_TEST_CLIENTS="${distant[*]}" go -C "$root" test -tags long -count=1 -vet=off -run '^TestChronik$' ./test/suites/compat/latency
fi
consumers=()
for name in java confluent-kafka; do
  [[ " ${libraries[*]} " != *" $name "* ]] || consumers+=("$name")
done
if ! $short && [ ${#consumers[@]} -gt 0 ]; then
  limit=600 check operations env CHRONIK_TEST_CLIENTS="${consumers[*]}" go -C "$root" test -tags long -count=1 -vet=off -parallel 4 ./test/suites/compat/operations
fi
workers=()
! prepared queues-java || workers+=(java)
for name in confluent-kafka franz-go; do
  [[ " ${libraries[*]} " != *" $name "* ]] || workers+=("$name")
done
if ! $short && [ ${#workers[@]} -gt 0 ]; then # alone, because their locks are short
  check queues env CHRONIK_TEST_CLIENTS="${workers[*]}" go -C "$root" test -tags long -count=1 -vet=off -v -run '^Test(LeaderIsKilled|WaitingJobs)$' ./test/suites/compat/queues
fi
serializers=()
! want go || serializers+=(franz-go)
for name in python kafkajs java go; do
  ! prepared "schemas-$name" || serializers+=("$name")
done
if [ ${#serializers[@]} -gt 0 ]; then
  check schemas env CHRONIK_TEST_CLIENTS="${serializers[*]}" go -C "$root" test -tags long -count=1 -vet=off -run '^TestClients$' ./test/suites/compat/schemas
fi
for bad in 'panic:' 'fatal error:' 'invariant broken'; do
  if grep -q "$bad" "$data"/*/node-*.log; then echo "FAIL a node's log shows $bad"; failed=$((failed + 1)); fi
done
if [ $failed -gt 0 ]; then tail -n 40 "$data"/*/node-*.log; fi
echo "compat: $passed passed, $failed failed, $skipped skipped"
[ $failed -eq 0 ]
