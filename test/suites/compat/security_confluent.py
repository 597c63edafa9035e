"""confluent-kafka: one produce request for each case on standard input; see security.py."""

import sys

from confluent_kafka import KafkaError, Producer

for line in sys.stdin:
    address, protocol, mechanism, user, password, ca, topic = line.split()
    seen = []
    conf = {
        "bootstrap.servers": address,
        "security.protocol": protocol,
        "message.timeout.ms": 20000,
        "error_cb": lambda e: seen.append(e),
        "log_level": 0,
    }
    if protocol.startswith("SASL"):
        conf |= {"sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}
    if protocol.endswith("SSL"):
        conf["ssl.ca.location"] = ca
    p = Producer(conf)
    done = []
    p.produce(topic, b"x", on_delivery=lambda err, _: done.append(err))
    while not done and not any(e.code() in (KafkaError._AUTHENTICATION, KafkaError._SSL) for e in seen):
        p.poll(0.1)
    p.purge()
    p.flush(5)
    causes = [e for e in seen if e.code() in (KafkaError._AUTHENTICATION, KafkaError._SSL)] or [e for e in done if e]
    print("; ".join(e.str() for e in causes[:1]).replace("\n", " ") or "ok", flush=True)
