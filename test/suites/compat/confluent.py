"""confluent-kafka (librdkafka): 10,000 numbered records with acks=all, read alone and by a group of two.
usage: confluent.py BOOTSTRAP TOPIC N"""

import sys

import confluent_kafka
from confluent_kafka import Consumer, Producer, TopicPartition

import pair


def main():
    bootstrap, topic, n = sys.argv[1], sys.argv[2], int(sys.argv[3])
    at, failed = {}, []

    def delivered(err, msg):
        if err is not None:
            failed.append(err)
        else:
            at[(msg.partition(), msg.offset())] = msg.value()

    for idempotent, codec, lo, hi in ((True, "lz4", 0, n // 2), (False, "zstd", n // 2, n)):
        p = Producer({"bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": idempotent,
                      "compression.type": codec, "linger.ms": 5})
        for i in range(lo, hi):
            while True:
                try:
                    p.produce(topic, key=b"%d" % (i % 97), value=b"n-%d" % i, on_delivery=delivered)
                    break
                except BufferError:
                    p.poll(0.1)
        left = p.flush(60)
        assert left == 0, f"{left} not delivered"
    assert not failed, failed[:3]
    assert len(at) == n
    alone(bootstrap, topic, at)
    group(bootstrap, topic, at)
    version = confluent_kafka.version()
    if isinstance(version, tuple):
        version = version[0]
    print(f"confluent-kafka {version} (librdkafka {confluent_kafka.libversion()[0]}): ok")


def records(c, seconds):
    for m in c.consume(500, seconds):
        assert m.error() is None, m.error()
        yield (m.partition(), m.offset()), m.value()


def alone(bootstrap, topic, at):
    c = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False})
    parts = c.list_topics(topic, 10).topics[topic].partitions
    c.assign([TopicPartition(topic, p, 0) for p in parts])
    got = {}
    for _ in range(200):
        got.update(records(c, 0.5))
        if len(got) >= len(at):
            break
    c.close()
    assert got == at, f"alone: {len(got)} of {len(at)}"


def group(bootstrap, topic, at):
    def consumer():
        c = Consumer({"bootstrap.servers": bootstrap, "group.id": f"{topic}-group", "auto.offset.reset": "earliest",
                      "partition.assignment.strategy": "cooperative-sticky"})
        c.subscribe([topic])
        return c

    pair.read(at, consumer, lambda c: records(c, 0.3))


if __name__ == "__main__":
    main()
