"""A producer or a consumer with its library's defaults, which test/suites/cluster/mirror moves between clusters.
usage: mover.py confluent-kafka|kafka-python BOOTSTRAP TOPIC [GROUP]

Without a group, it produces each line of its input. With one, it consumes until its input ends.
It prints the partition, the offset and the value of each record, or the word error."""

import sys
import threading


def show(partition, offset, value):
    sys.stdout.write(f"{partition} {offset} {value.decode()}\n")
    sys.stdout.flush()


def fail(error):
    print("error", repr(error), flush=True)


def until_input_ends():
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    return reader.is_alive


def confluent_produce(bootstrap, topic):
    from confluent_kafka import Producer

    def answered(error, m):
        fail(error) if error else show(m.partition(), m.offset(), m.value())

    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    for line in sys.stdin:
        producer.produce(topic, line.strip().encode(), on_delivery=answered)
        producer.poll(0)
    producer.flush()


def confluent_consume(bootstrap, topic, group):
    from confluent_kafka import Consumer

    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group, "auto.offset.reset": "earliest"})
    consumer.subscribe([topic])
    running = until_input_ends()
    while running():
        m = consumer.poll(0.2)
        if m is not None:
            fail(m.error()) if m.error() else show(m.partition(), m.offset(), m.value())
    consumer.close()


def python_produce(bootstrap, topic):
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=bootstrap.split(","), acks="all")
    for line in sys.stdin:
        value = line.strip().encode()
        answer = producer.send(topic, value)
        answer.add_callback(lambda at, value=value: show(at.partition, at.offset, value))
        answer.add_errback(fail)
    producer.flush()
    producer.close()


def python_consume(bootstrap, topic, group):
    from kafka import KafkaConsumer

    consumer = KafkaConsumer(topic, bootstrap_servers=bootstrap.split(","), group_id=group, auto_offset_reset="earliest")
    running = until_input_ends()
    while running():
        for records in consumer.poll(1000).values():
            for m in records:
                show(m.partition, m.offset, m.value)
    consumer.close()


if __name__ == "__main__":
    produce, consume = {
        "confluent-kafka": (confluent_produce, confluent_consume),
        "kafka-python": (python_produce, python_consume),
    }[sys.argv[1]]
    (consume if len(sys.argv) > 4 else produce)(*sys.argv[2:])
