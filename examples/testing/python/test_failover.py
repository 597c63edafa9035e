from chronik import Cluster
from confluent_kafka import Consumer, Producer


def test_no_order_is_lost_when_the_leader_dies(chronik: Cluster) -> None:
    orders = [f"order {number}".encode() for number in range(20)]
    servers = {"bootstrap.servers": chronik.bootstrap}

    producer = Producer(servers | {"enable.idempotence": "true"})
    for number, order in enumerate(orders):
        if number == 10:
            chronik.kill(topic="orders")
        if number == 15:
            chronik.fail_next("Produce", "NOT_ENOUGH_REPLICAS")
        producer.produce("orders", order)
        assert producer.flush(timeout=60) == 0
    chronik.assert_fired()

    consumer = Consumer(servers | {"group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    records = consumer.consume(len(orders), timeout=60)
    consumer.close()
    assert [record.value() for record in records] == orders
