"""kafka-python: one produce request for each case on standard input; see security.py."""

import logging
import sys

import kafka
from kafka import KafkaProducer


class Causes(logging.Handler):
    """The client logs why a connection failed. Its exception has only the last consequence."""

    def emit(self, record):
        seen.append(record.getMessage())
        if record.exc_info and record.exc_info[1]:
            seen.append(repr(record.exc_info[1]))


seen = []
logging.getLogger("kafka").addHandler(Causes(logging.WARNING))
for line in sys.stdin:
    address, protocol, mechanism, user, password, ca, topic = line.split()
    seen.clear()
    conf = {"bootstrap_servers": address, "security_protocol": protocol, "max_block_ms": 3000, "request_timeout_ms": 5000}
    if protocol.startswith("SASL"):
        conf |= {"sasl_mechanism": mechanism, "sasl_plain_username": user, "sasl_plain_password": password}
    if protocol.endswith("SSL"):
        conf["ssl_cafile"] = ca
    if int(kafka.__version__.split(".")[0]) >= 3:
        conf["bootstrap_timeout_ms"] = 3000
    outcome, p = "ok", None
    try:
        p = KafkaProducer(**conf)
        p.send(topic, b"x").get(10)
    except Exception as e:
        outcome = "; ".join([repr(e), *dict.fromkeys(seen)])
    if p:
        p.close(1)
    print(outcome.replace("\n", " "), flush=True)
