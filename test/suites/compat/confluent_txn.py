"""confluent-kafka (librdkafka): transactions commit and abort, copy records together with a group's offsets, and a
second instance fences the first. Readers see what was committed, once.
usage: confluent_txn.py BOOTSTRAP NAME"""

import sys
import time

import confluent_kafka
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

N, PARTITIONS, LIMIT = 100, 4, 60


def producer(bootstrap, name):
    p = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "linger.ms": 0})
    p.init_transactions(LIMIT)
    return p


def consumer(bootstrap, group):
    return Consumer({"bootstrap.servers": bootstrap, "group.id": group, "isolation.level": "read_committed",
                     "auto.offset.reset": "earliest", "enable.auto.commit": False})


def write(p, topic, name):
    p.begin_transaction()
    for i in range(N):
        p.produce(topic, partition=i % PARTITIONS, value=f"{name}-{i}")
    assert p.flush(LIMIT) == 0, "not delivered"


def copy(bootstrap, source, to, count):
    """Copies count records in transactions with the group's offsets. The first one aborts, and its records come again."""
    c, p = consumer(bootstrap, source), producer(bootstrap, to)
    c.subscribe([source])
    copied, aborted, end = 0, False, time.monotonic() + LIMIT
    while copied < count:
        assert time.monotonic() < end, f"copied {copied} of {count}"
        records = c.consume(N, 0.2)
        if not records:
            continue
        p.begin_transaction()
        for m in records:
            assert m.error() is None, m.error()
            p.produce(to, partition=m.partition(), value=m.value())
        p.send_offsets_to_transaction(c.position(c.assignment()), c.consumer_group_metadata(), LIMIT)
        if aborted:
            p.commit_transaction(LIMIT)
            copied += len(records)
            continue
        p.abort_transaction(LIMIT)
        aborted = True
        for tp in c.committed(c.assignment(), LIMIT):
            assert tp.offset < 0, f"the aborted offset {tp} counts"
            c.seek(TopicPartition(source, tp.partition, 0))
    c.close()


def check(bootstrap, topic, *names):
    """Reads until each partition has ended, and checks that the values are those of the named transactions."""
    c = consumer(bootstrap, "unused")
    c.assign([TopicPartition(topic, p, 0) for p in range(PARTITIONS)])
    got, end = [], time.monotonic() + LIMIT
    while got.count("end") < PARTITIONS:
        assert time.monotonic() < end, f"{topic}: the readers stand still after {len(got)} records"
        for m in c.consume(N, 0.2):
            assert m.error() is None, m.error()
            got.append(m.value().decode())
    c.close()
    want = [f"{name}-{i}" for name in names for i in range(N)] + ["end"] * PARTITIONS
    assert sorted(got) == sorted(want), f"{topic}: read {sorted(got)}"


def main():
    bootstrap, source = sys.argv[1:]
    to = source + "-copies"
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for done in admin.create_topics([NewTopic(t, PARTITIONS, 3) for t in (source, to)]).values():
        done.result()
    first = producer(bootstrap, source)
    write(first, source, "one")
    first.commit_transaction(LIMIT)
    write(first, source, "aborted")
    first.abort_transaction(LIMIT)
    write(first, source, "two")
    first.commit_transaction(LIMIT)
    copy(bootstrap, source, to, 2 * N)
    write(first, source, "fenced")
    second = producer(bootstrap, source)
    try:
        first.commit_transaction(LIMIT)
        raise AssertionError("the first instance is not fenced")
    except KafkaException as e:
        assert e.args[0].fatal() and e.args[0].code() == KafkaError._FENCED, repr(e)
    second.begin_transaction()
    for p in range(PARTITIONS):
        for topic in (source, to):
            second.produce(topic, partition=p, value="end")
    second.commit_transaction(LIMIT)
    check(bootstrap, source, "one", "two")
    check(bootstrap, to, "one", "two")
    print(f"confluent-kafka (librdkafka {confluent_kafka.libversion()[0]}), transactions: ok")


main()
