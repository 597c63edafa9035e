"""Workers with confluent-kafka. workers_test.go describes the arguments, commands and events."""

import os
import sys
import threading
import zlib

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

bootstrap, limit = sys.argv[1:3]


def event(name, *words):
    """One write, so that no other thread's output gets into the line."""
    os.write(1, " ".join(map(str, (">", name, *words))).encode() + b"\n")


def report_gaps(name, settings):
    """Asks the library for renewals and for exact limits."""
    if not hasattr(AcknowledgeType, "RENEW"):
        event(name, "lacks", "renewals: AcknowledgeType has only", *(t.name for t in AcknowledgeType))
    try:
        ShareConsumer({**settings, "share.acquire.mode": "record_limit"}).close()
    except KafkaException as e:
        event(name, "lacks", "exact limits:", e.args[0].str())


def work(queue, name):
    settings = {"bootstrap.servers": bootstrap, "group.id": queue, "client.id": name,
                "share.acknowledgement.mode": "explicit", "max.poll.records": limit}
    report_gaps(name, settings)
    consumer = ShareConsumer(settings)
    consumer.subscribe([queue])
    while True:
        jobs = consumer.poll(1)
        if not jobs:
            continue
        event(name, "polled", len(jobs))
        for job in jobs:
            if job.error():
                raise KafkaException(job.error())
            content = job.key() + job.value() + b"".join(value for _, value in job.headers())
            event(name, "begins", job.offset(), zlib.crc32(content), job.delivery_count())
            fails = job.value() == b"fails" and job.delivery_count() == 1
            consumer.acknowledge(job, AcknowledgeType.RELEASE if fails else AcknowledgeType.ACCEPT)
        (error,) = consumer.commit_sync().values()  # the queue has one partition
        for job in jobs:
            event(name, *(("refused", job.offset(), error) if error else ("confirmed", job.offset())))


def run(queue, name):
    try:
        work(queue, name)
    except Exception as e:  # a thread's exception fails nothing by itself
        event(name, "failed", repr(e))


for line in sys.stdin:
    verb, *args = line.split()
    if verb == "start":
        threading.Thread(target=run, args=args[:2]).start()
os._exit(0)
