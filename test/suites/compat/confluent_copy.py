"""confluent-kafka (librdkafka): copies records in transactions, together with the group's offsets, until it is killed.
usage: confluent_copy.py BOOTSTRAP FROM TO TRANSACTIONAL-ID"""

import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition

PARTITIONS, LIMIT = 3, 30


def main():
    bootstrap, source, to, name = sys.argv[1:]
    p = Producer({"bootstrap.servers": bootstrap, "transactional.id": name, "transaction.timeout.ms": 10000, "linger.ms": 0, "log_level": 0})
    p.init_transactions(LIMIT)
    c = Consumer({"bootstrap.servers": bootstrap, "group.id": to, "isolation.level": "read_committed", "auto.offset.reset": "earliest",
                  "enable.auto.commit": False, "session.timeout.ms": 6000, "log_level": 0})
    c.subscribe([source])
    while True:
        records = [m for m in c.consume(100, 0.3) if m.error() is None]
        if not records:
            continue
        first, last = {}, {}
        txn = f"{name}-{time.time_ns()}"
        p.begin_transaction()
        for i, m in enumerate(records):
            first.setdefault(m.partition(), m.offset())
            last[m.partition()] = m.offset()
            p.produce(to, partition=i % PARTITIONS, value=f"{txn} {i} {len(records)} {m.partition()}@{m.offset()}")
        p.send_offsets_to_transaction([TopicPartition(source, q, o + 1) for q, o in last.items()], c.consumer_group_metadata(), LIMIT)
        if time.time_ns() // 1000 % 10:
            p.commit_transaction(LIMIT)
            print("committed", txn, flush=True)
            continue
        p.abort_transaction(LIMIT)
        print("aborted", txn, flush=True)
        for q, o in first.items():
            c.seek(TopicPartition(source, q, o))


main()
