"""Sends three orders to the topic "orders"."""

import os
import sys

from confluent_kafka import KafkaError, Message, Producer

config: dict[str, str] = {
    "bootstrap.servers": os.environ.get("CHRONIK_BOOTSTRAP", "127.0.0.1:9092"),
    # A record that is sent again after a failure is stored only once.
    "enable.idempotence": "true",
    # A key goes to the same partition as with the other clients.
    "partitioner": "murmur2_random",
}


def report(error: KafkaError | None, record: Message) -> None:
    """Runs for each record, when the cluster has stored or refused it."""
    if error is not None:
        raise RuntimeError(f"not stored: {error}")
    print(f"stored in partition {record.partition()} at offset {record.offset()}")


producer = Producer(config)
for number in range(1, 4):
    # Records with the same key go to the same partition, and keep their order.
    producer.produce("orders", key="ada", value=f"order {number}", on_delivery=report)

# produce() only puts a record into a queue. flush() waits for the answers.
if producer.flush(timeout=30) > 0:
    sys.exit("the cluster has not answered")
