"""Consumers of confluent-kafka or aiokafka. program_test.go describes the commands and events.
usage: members.py LIBRARY BOOTSTRAP"""

import asyncio
import os
import sys
import threading

library, bootstrap = sys.argv[1:]
running = set()


def event(name, *words):
    """One write, so that no other thread's output gets into the line."""
    os.write(1, " ".join(map(str, (">", name, *words))).encode() + b"\n")


def record(name, m):
    event(name, "record", f"{m.topic()}/{m.partition()}", m.offset(), m.value().decode())


def consume(name, mode, topic, settings):
    from confluent_kafka import Consumer, KafkaException, TopicPartition

    def report(verb):
        return lambda _, parts: event(name, verb, *(f"{p.topic}/{p.partition}" for p in parts))

    c = Consumer({"group.id": name, "auto.offset.reset": "earliest", **settings})
    if mode == "alone":
        c.assign([TopicPartition(topic, 0, 0)])
    else:
        c.subscribe(["^" + topic if mode == "pattern" else topic],
                    on_assign=report("gets"), on_revoke=report("gives"), on_lost=report("loses"))
    while name in running:
        m = c.poll(0.1)
        if m is None:
            continue
        if m.error():
            raise KafkaException(m.error())
        record(name, m)
    c.close()


def share(name, topic, settings):
    from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

    c = ShareConsumer({"share.acknowledgement.mode": "explicit", **settings})
    c.subscribe([topic])
    while name in running:
        for m in c.poll(0.1):
            if m.error():
                raise KafkaException(m.error())
            if m.offset() % 10 == 3 and m.delivery_count() == 1:
                c.acknowledge(m, AcknowledgeType.RELEASE)
                continue
            c.acknowledge(m, AcknowledgeType.REJECT if m.offset() % 10 == 7 else AcknowledgeType.ACCEPT)
            record(name, m)
        if name.endswith("1"):  # the other members acknowledge with their next fetch
            c.commit_sync()
    c.close()


async def aio(name, topic, settings):
    from aiokafka import AIOKafkaConsumer, TopicPartition

    async with AIOKafkaConsumer(bootstrap_servers=bootstrap, client_id=name, client_rack=settings["client.rack"],
                                auto_offset_reset="earliest") as c:
        c.assign([TopicPartition(topic, 0)])
        while name in running:
            for records in (await c.getmany(timeout_ms=100)).values():
                for r in records:
                    event(name, "record", f"{r.topic}/{r.partition}", r.offset, r.value.decode())


def run(name, mode, topic, *pairs):
    settings = {"bootstrap.servers": bootstrap, "client.id": name, **dict(p.split("=") for p in pairs)}
    try:
        if library == "aiokafka":
            asyncio.run(aio(name, topic, settings))
        elif mode == "share":
            share(name, topic, settings)
        else:
            consume(name, mode, topic, settings)
        event(name, "closed")
    except Exception as e:  # a thread's exception fails nothing by itself
        event(name, "failed", repr(e))


for line in sys.stdin:
    verb, *args = line.split()
    if verb == "start":
        running.add(args[0])
        threading.Thread(target=run, args=args).start()
    else:
        running.remove(args[0])
os._exit(0)
