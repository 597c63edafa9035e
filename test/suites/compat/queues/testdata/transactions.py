"""confluent-kafka: commits one transaction after the other, each with a record and an offset of a group. It prints a line
for each. The topic and the group have the same name.
usage: transactions.py BOOTSTRAP NAME"""

import itertools
import sys

from confluent_kafka import Consumer, Producer, TopicPartition

bootstrap, name = sys.argv[1:]
group = Consumer({"bootstrap.servers": bootstrap, "group.id": name}).consumer_group_metadata()
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name})
producer.init_transactions()
for offset in itertools.count():
    producer.begin_transaction()
    producer.produce(name, "record")
    producer.send_offsets_to_transaction([TopicPartition(name, 0, offset)], group)
    producer.commit_transaction()
    print("> committed", flush=True)
