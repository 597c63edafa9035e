"""kafka-python: copies records in transactions, together with the group's offsets, until it is killed.
usage: kafka_python_copy.py BOOTSTRAP FROM TO TRANSACTIONAL-ID"""

import sys
import time

from kafka import KafkaConsumer, KafkaProducer
from kafka.structs import OffsetAndMetadata

PARTITIONS = 3


def main():
    bootstrap, source, to, name = sys.argv[1:]
    p = KafkaProducer(bootstrap_servers=bootstrap.split(","), transactional_id=name, transaction_timeout_ms=10000)
    p.init_transactions()
    c = KafkaConsumer(source, bootstrap_servers=bootstrap.split(","), group_id=to, isolation_level="read_committed", auto_offset_reset="earliest",
                      enable_auto_commit=False, session_timeout_ms=6000, heartbeat_interval_ms=500, max_poll_records=100)
    while True:
        polled = c.poll(300)
        records = [m for ms in polled.values() for m in ms]
        if not records:
            continue
        txn = f"{name}-{time.time_ns()}"
        p.begin_transaction()
        sent = [p.send(to, partition=i % PARTITIONS, value=b"%s %d %d %d@%d" % (txn.encode(), i, len(records), m.partition, m.offset))
                for i, m in enumerate(records)]
        p.send_offsets_to_transaction({tp: OffsetAndMetadata(ms[-1].offset + 1, "", -1) for tp, ms in polled.items()}, c.group_metadata())
        for s in sent:
            s.get(30)
        if time.time_ns() // 1000 % 10:
            p.commit_transaction()
            print("committed", txn, flush=True)
            continue
        p.abort_transaction()
        print("aborted", txn, flush=True)
        for tp, ms in polled.items():
            c.seek(tp, ms[0].offset)


main()
