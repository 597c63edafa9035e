"""An application with confluent-kafka that commits in batches. application_test.go describes its arguments and events."""

import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer, ShareConsumer, TopicPartition

BATCH, POLL = 10, 0.2
mode, bootstrap, names, *pairs = sys.argv[1:]
topics = names.split(",")
settings = {"bootstrap.servers": bootstrap} | dict(pair.split("=") for pair in pairs)
if "metadata.max.age.ms" in settings:
    settings["topic.metadata.refresh.interval.ms"] = settings.pop("metadata.max.age.ms")


def produce():
    errors = []
    producer = Producer(settings)
    for line in sys.stdin:
        key, value = line.split()
        producer.produce(topics[0], key=key, value=value, on_delivery=lambda error, _: errors.append(error))
    if producer.flush(60) or any(errors):
        sys.exit(f"not all records are acknowledged: {errors}")


def read_input():
    """Returns a thread that ends with the input."""
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    return reader


def report(message):
    if message.error():
        raise KafkaException(message.error())
    key, value = (b"null" if part is None else part for part in (message.key(), message.value()))
    print("> processed", message.partition(), key.decode(), value.decode(), flush=True)


def share():
    reader, consumer = read_input(), ShareConsumer(settings)
    consumer.subscribe(topics)
    while reader.is_alive():
        if messages := consumer.poll(POLL):
            for message in messages:
                report(message)
            consumer.commit_sync()
    consumer.close()


def commit(consumer, batch):
    for message in batch:
        report(message)
    following = {(m.topic(), m.partition()): m.offset() + 1 for m in batch}
    batch.clear()
    consumer.commit(offsets=[TopicPartition(*place, offset) for place, offset in following.items()], asynchronous=False)


def consume():
    reader, consumer = read_input(), Consumer(settings | {"enable.auto.commit": False})
    batch = []

    def drop(_, revoked):
        """The next owner starts at the committed offset, and so gets the unprocessed records again."""
        places = {(p.topic, p.partition) for p in revoked}
        batch[:] = [m for m in batch if (m.topic(), m.partition()) not in places]

    consumer.subscribe(topics, on_revoke=drop)
    while reader.is_alive():
        message = consumer.poll(POLL)
        if message is not None and message.value() == b"poison":
            print("> fails", message.offset(), flush=True)
            break
        if message is not None:
            batch.append(message)
        if len(batch) == BATCH or (batch and message is None):
            commit(consumer, batch)
    consumer.close()


{"produce": produce, "share": share, "consume": consume}[mode]()
