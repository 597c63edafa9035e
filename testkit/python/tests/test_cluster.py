"""Tests the class Cluster of an installed wheel. examples/testing.sh runs this."""

import json
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest
from chronik import ChronikError, Cluster
from confluent_kafka import Consumer, Producer, TopicPartition


def listens(address):
    host, port = address.rsplit(":", 1)
    with socket.socket() as s:
        return s.connect_ex((host, int(port))) == 0


def states():
    """Returns what "chronik dev ps" says of each node."""
    lines = subprocess.check_output(["chronik", "dev", "ps"], text=True).splitlines()
    return dict(enumerate(lines))


@pytest.mark.chronik(settings={"cluster.balance_leaders": False})
def test_faults_reach_the_node_that_clients_see(chronik):
    servers = {"bootstrap.servers": chronik.bootstrap}
    subprocess.run(["chronik", "topic", "create", "orders", "--partitions", "2"], check=True)
    first = chronik.move_leader("orders")
    second = first % 3 + 1
    assert chronik.move_leader("orders", 1, to=second) == second
    partitions = Producer(servers).list_topics("orders", timeout=60).topics["orders"].partitions
    assert [partitions[0].leader, partitions[1].leader] == [first, second]

    consumer = Consumer(servers | {"group.id": "billing"})
    consumer.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False)
    consumer.close()
    coordinator = chronik.move_coordinator("billing")
    assert chronik.move_coordinator("billing", to=coordinator) == coordinator
    assert chronik.slow_down(group="billing", seconds=0.007) == coordinator
    assert "7ms" in states()[coordinator]
    chronik.heal(coordinator)
    assert "7ms" not in states()[coordinator]

    assert chronik.kill(topic="orders", partition=1) == second
    assert [node.id for node in chronik.nodes if not listens(node.kafka)] == [second]
    assert chronik.wipe(second) == second
    assert chronik.restart(second) == second
    assert "ready" in states()[second]
    assert chronik.cut_off(3, clients=True) == 3
    assert "clients" in states()[3]


def test_a_node_that_is_not_ready_is_an_error():
    with Cluster(nodes=2) as cluster:
        cluster.kill(1)
        with pytest.raises(ChronikError, match="node 2 has started, but is not ready"):
            cluster.restart(2, wait=0.01)
        cluster.restart(1, wait=0)


def test_errors_have_the_text_of_chronik(monkeypatch):
    with Cluster(nodes=1, settings={"topic.auto_create": False}) as cluster:
        monkeypatch.setenv("http_proxy", cluster.admin)  # a request through it would get another answer
        with pytest.raises(ChronikError, match="kill: .*no-such-topic"):
            cluster.kill(topic="no-such-topic")
    assert not cluster.dir.exists() and not listens(cluster.bootstrap)
    cluster.stop()
    with pytest.raises(ChronikError, match="the cluster is stopped"):
        cluster.kill(1)


def test_a_secure_cluster_has_a_client_file():
    with Cluster(nodes=1, secure=True) as cluster:
        assert "sasl" in cluster.client_file.read_text()
        cluster.reset()


def test_an_injected_error_reaches_the_client(tmp_path):
    files = [tmp_path / "a.yaml", tmp_path / "b.yaml"]
    for file in files:
        file.write_text(f"topics: {{{file.stem}: {{}}}}")
    with Cluster(nodes=1, apply=files, settings={"topic.auto_create": False}) as cluster:
        producer, results = Producer({"bootstrap.servers": cluster.bootstrap}), []
        cluster.fail_next("Produce", "INVALID_RECORD", count=2)
        for topic in "abb":
            producer.produce(topic, b"x", on_delivery=lambda e, record: results.append(e.name() if e else record.offset()))
            assert producer.flush(timeout=60) == 0
        assert results == ["INVALID_RECORD", "INVALID_RECORD", 0]
        cluster.assert_fired(wait=0)

        cluster.fail_next("EndTxn", "PRODUCER_FENCED")
        with pytest.raises(ChronikError, match="PRODUCER_FENCED"):
            cluster.assert_fired(wait=0)


def test_an_unused_error_is_printed_without_pytest():
    script = "import chronik\nwith chronik.Cluster(nodes=1) as c: c.fail_next('EndTxn', 'PRODUCER_FENCED')"
    done = subprocess.run([sys.executable, "-W", "error", "-c", script], check=True, capture_output=True, text=True)
    assert done.stderr.count("PRODUCER_FENCED") == 1


def test_tests_in_threads_keep_their_faults():
    with Cluster(nodes=1) as cluster:
        with cluster.for_test() as first:
            first.kill(1)
            cluster.for_test().reset()
            assert not listens(cluster.bootstrap)
        assert listens(cluster.bootstrap)


def test_an_old_binary_is_refused(tmp_path):
    program = tmp_path / "chronik"
    program.write_text("#!/bin/sh\necho {}\nexec sleep 60\n")
    program.chmod(0o755)
    with pytest.raises(ChronikError, match="too old"):
        Cluster(program=program)


def test_nothing_is_left_of_a_killed_test():
    script = "import chronik; c = chronik.Cluster(nodes=1); print(c.dir, flush=True); input()"
    with subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        directory = Path(child.stdout.readline().decode().strip())
        assert (directory / "dev.json").exists()
        child.kill()
    deadline = time.monotonic() + 60
    while directory.exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def test_a_failed_start_names_the_cause(tmp_path, monkeypatch):
    with pytest.raises(ChronikError, match="(?s)has not started.*no.such.setting"):
        Cluster(settings={"no.such.setting": 1})
    with pytest.raises(ChronikError, match="settings: want a dict"):
        Cluster(settings=["topic.auto_create=false"])
    monkeypatch.setenv("CHRONIK_TEST_BINARY", "./from-the-environment")
    with pytest.raises(ChronikError, match="cannot run ./from-the-environment"):
        Cluster()
    with pytest.raises(ChronikError, match="cannot run .*missing: No such file"):
        Cluster(program=tmp_path / "missing")


def test_many_messages_and_a_bad_end(tmp_path):
    ready = dict.fromkeys(["bootstrap", "registry", "admin", "control"], "") | {
        "api_version": 1000,
        "dir": str(tmp_path),
        "nodes": [],
        "env": {},
    }
    program = tmp_path / "noisy"
    program.write_text(f"""#!{sys.executable}
import os, signal, sys
signal.signal(signal.SIGTERM, lambda *_: os._exit(3))
print("noise\\n" * 200_000 + "the last words", file=sys.stderr, flush=True)
print({json.dumps(ready)!r}, flush=True)
signal.pause()
""")
    program.chmod(0o755)
    cluster = Cluster(program=program)
    assert cluster.logs(lines=1) == "chronik dev: the last words"
    with pytest.raises(ChronikError, match="(?s)code 3.*the last words"):
        cluster.stop()
