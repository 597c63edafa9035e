"""A producer of librdkafka with all defaults. degraded_clients.go describes its input and its output."""

import sys
import threading

from confluent_kafka import Producer

topic, size = sys.argv[1], int(sys.argv[2])


def answer(error, message):
    print(int(message.value()), -1 if error else message.offset(), flush=True)


def write(bootstrap):
    producer = Producer({"bootstrap.servers": bootstrap, "log_level": 0})
    closed = threading.Event()

    def poll():
        while not closed.is_set():
            producer.poll(0.1)

    poller = threading.Thread(target=poll, daemon=True)
    poller.start()
    for line in sys.stdin:
        if line == "close\n":
            break
        name, partition = line.split()
        producer.produce(topic, name.rjust(size), partition=int(partition), on_delivery=answer)
    closed.set()
    poller.join()
    producer.purge()
    producer.poll(0)


for command in sys.stdin:
    write(command.split()[1])
