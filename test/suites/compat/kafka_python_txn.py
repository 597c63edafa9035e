"""kafka-python: transactions commit and abort, copy records together with a group's offsets, and a second instance
fences the first. Readers see what was committed, once.
usage: kafka_python_txn.py BOOTSTRAP NAME"""

import sys
import time

import kafka
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import KafkaAdminClient, NewTopic
from kafka.errors import KafkaError
from kafka.structs import OffsetAndMetadata

N, PARTITIONS, LIMIT = 100, 4, 60


def producer(opts, name):
    p = KafkaProducer(transactional_id=name, **opts)
    p.init_transactions()
    return p


def consumer(opts, group):
    return KafkaConsumer(group_id=group, isolation_level="read_committed", auto_offset_reset="earliest", enable_auto_commit=False, **opts)


def write(p, topic, name):
    p.begin_transaction()
    for i in range(N):
        p.send(topic, partition=i % PARTITIONS, value=b"%s-%d" % (name, i))
    p.flush(LIMIT)


def copy(opts, source, to, count):
    """Copies count records in transactions with the group's offsets. The first one aborts, and its records come again."""
    c, p = consumer(opts, source), producer(opts, to)
    c.subscribe([source])
    copied, aborted, end = 0, False, time.monotonic() + LIMIT
    while copied < count:
        assert time.monotonic() < end, f"copied {copied} of {count}"
        polled = c.poll(200)
        if not polled:
            continue
        p.begin_transaction()
        for tp, records in polled.items():
            for m in records:
                p.send(to, partition=tp.partition, value=m.value)
        p.send_offsets_to_transaction({tp: OffsetAndMetadata(rs[-1].offset + 1, "", -1) for tp, rs in polled.items()}, c.group_metadata())
        if aborted:
            p.commit_transaction()
            copied += sum(len(rs) for rs in polled.values())
            continue
        p.abort_transaction()
        aborted = True
        for tp in c.assignment():
            assert c.committed(tp) is None, f"the aborted offset {c.committed(tp)} of {tp} counts"
        c.seek_to_beginning()
    c.close()
    p.close()


def check(opts, topic, *names):
    """Reads until each partition has ended, and checks that the values are those of the named transactions."""
    c = consumer(opts, None)
    tps = [TopicPartition(topic, p) for p in range(PARTITIONS)]
    c.assign(tps)
    c.seek_to_beginning(*tps)
    got, end = [], time.monotonic() + LIMIT
    while got.count(b"end") < PARTITIONS:
        assert time.monotonic() < end, f"{topic}: the readers stand still after {len(got)} records"
        got += [m.value for records in c.poll(200).values() for m in records]
    c.close()
    want = [b"%s-%d" % (name, i) for name in names for i in range(N)] + [b"end"] * PARTITIONS
    assert sorted(got) == sorted(want), f"{topic}: read {sorted(got)}"


def main():
    opts = {"bootstrap_servers": sys.argv[1].split(",")}
    source = sys.argv[2]
    to = source + "-copies"
    admin = KafkaAdminClient(**opts)
    admin.create_topics([NewTopic(t, PARTITIONS, 3) for t in (source, to)])
    admin.close()
    first = producer(opts, source)
    write(first, source, b"one")
    first.commit_transaction()
    write(first, source, b"aborted")
    first.abort_transaction()
    write(first, source, b"two")
    first.commit_transaction()
    copy(opts, source, to, 2 * N)
    write(first, source, b"fenced")
    second = producer(opts, source)
    try:
        first.commit_transaction()
        raise AssertionError("the first instance is not fenced")
    except KafkaError as e:
        assert "Fenced" in repr(e) or "InvalidProducerEpoch" in repr(e), repr(e)
    second.begin_transaction()
    for p in range(PARTITIONS):
        for topic in (source, to):
            second.send(topic, partition=p, value=b"end")
    second.commit_transaction()
    second.close()
    first.close(1)
    check(opts, source, b"one", b"two")
    check(opts, to, b"one", b"two")
    print(f"kafka-python {kafka.__version__}, transactions: ok")


main()
