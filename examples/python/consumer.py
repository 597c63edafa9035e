"""Prints the records of the topic "orders" until Ctrl-C."""

import os
import sys

from confluent_kafka import Consumer

config: dict[str, str] = {
    "bootstrap.servers": os.environ.get("CHRONIK_BOOTSTRAP", "127.0.0.1:9092"),
    # The cluster remembers how far this group has read.
    "group.id": "billing",
    # A new group begins at the first record.
    "auto.offset.reset": "earliest",
    # A record counts as read only after store_offsets() below.
    "enable.auto.offset.store": "false",
}

consumer = Consumer(config)
consumer.subscribe(["orders"])
try:
    while True:
        record = consumer.poll(timeout=1)
        if record is None:
            continue
        if record.error() is not None:
            print(record.error(), file=sys.stderr)
            continue
        key, value = record.key() or b"", record.value() or b""
        print(f"{key.decode()}: {value.decode()}", flush=True)
        consumer.store_offsets(record)
except KeyboardInterrupt:
    pass
finally:
    consumer.close()  # commits the offsets and leaves the group
