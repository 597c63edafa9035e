"""kafka-python and confluent-kafka read a compacted topic from every offset, also from those of removed records.
usage: compacted.py CLIENT BOOTSTRAP TOPIC FILE, with the output of test/suites/compat/compacted in FILE"""

import sys
import time

LIMIT = 60


def kafka_python(bootstrap, topic):
    """Returns its version and a function that reads at least count records from an offset on."""
    import kafka

    c = kafka.KafkaConsumer(bootstrap_servers=bootstrap.split(","), enable_auto_commit=False, fetch_max_wait_ms=10)
    tp = kafka.TopicPartition(topic, 0)
    c.assign([tp])

    def read(offset, count):
        c.seek(tp, offset)
        got, end = [], time.monotonic() + LIMIT
        while len(got) < count:
            assert time.monotonic() < end, f"the consumer stands still after {len(got)} records from offset {offset} on"
            got += [(m.offset, m.key, m.value) for rs in c.poll(200).values() for m in rs]
        return got

    return f"kafka-python {kafka.__version__}", read


def confluent(bootstrap, topic):
    import confluent_kafka

    c = confluent_kafka.Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False,
                                  "fetch.wait.max.ms": 10})

    def read(offset, count):
        c.assign([confluent_kafka.TopicPartition(topic, 0, offset)])
        got, end = [], time.monotonic() + LIMIT
        while len(got) < count:
            assert time.monotonic() < end, f"the consumer stands still after {len(got)} records from offset {offset} on"
            for m in c.consume(count - len(got), 0.2):
                assert m.error() is None, m.error()
                got.append((m.offset(), m.key(), m.value()))
        return got

    return f"confluent-kafka (librdkafka {confluent_kafka.libversion()[0]})", read


def rows(path):
    """Reads the lines of test/suites/compat/compacted. A tombstone has no value."""
    with open(path, "rb") as f:
        fields = [line.rstrip(b"\n").split(b"\t") for line in f]
    return [(int(r[0]), r[1], r[2] if len(r) > 2 else None) for r in fields]


def main():
    client, bootstrap, topic, path = sys.argv[1:]
    want = rows(path)
    name, read = {"kafka-python": kafka_python, "confluent-kafka": confluent}[client](bootstrap, topic)
    got = read(0, len(want))
    assert got == want, f"read {got}, want {want}"
    for offset in range(want[-1][0] + 1):
        first = next(r for r in want if r[0] >= offset)
        got = read(offset, 1)
        assert got[0] == first, f"from offset {offset} on, the first record is {got[0]}, want {first}"
    print(f"{name}, compacted topic: ok")


main()
