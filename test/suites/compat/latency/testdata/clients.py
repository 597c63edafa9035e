"""Producers and consumers of confluent-kafka. program_test.go describes the commands and events.
usage: clients.py BOOTSTRAP RACK"""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, rack = sys.argv[1:]
producers = {}


def event(name, *words):
    """One write, so that no other thread's output gets into the line."""
    os.write(1, " ".join(map(str, (">", name, *words))).encode() + b"\n")


def poll_producer(name, producer):
    try:
        while name in producers:
            producer.poll(0.1)
        producer.purge()
    except Exception as e:  # a thread's exception fails nothing by itself
        event(name, "error", repr(e))


def consume(name, partitions):
    c = Consumer({"bootstrap.servers": bootstrap, "client.id": name + "-consumer", "client.rack": rack,
                  "group.id": name, "enable.auto.commit": False, "auto.offset.reset": "error"})
    c.assign([TopicPartition(name, p, 0) for p in range(partitions)])
    while name in producers:
        for m in c.consume(1000, 0.1):
            if m.error():
                event(name, "error", "the consumer has got", m.error())
            else:
                event(name, "read", m.partition(), m.offset(), m.value().hex())
    c.close()


def start(name, partitions):
    producers[name] = Producer({"bootstrap.servers": bootstrap, "client.id": name, "enable.idempotence": True})
    threading.Thread(target=poll_producer, args=(name, producers[name])).start()
    threading.Thread(target=consume, args=(name, int(partitions))).start()


def send(name, number, partition, key, value):
    def report(error, m):
        if error:
            event(name, "failed", number, error.name())
        else:
            event(name, "acked", number, -1 if m.offset() is None else m.offset())

    try:
        producers[name].produce(name, bytes.fromhex(value), None if key == "null" else key, int(partition),
                                on_delivery=report)
    except (KafkaException, BufferError) as e:
        event(name, "failed", number, repr(e))


print("ready", flush=True)
for line in sys.stdin:
    verb, *args = line.split()
    {"start": start, "send": send, "stop": producers.pop}[verb](*args)
os._exit(0)
