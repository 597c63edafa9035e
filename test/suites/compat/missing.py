"""confluent-kafka (librdkafka): features that Chronik lacks fail soon, with an error that names the cause.
usage: missing.py BOOTSTRAP"""

import sys
import time

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, AdminClient, ResourcePatternType, ResourceType

SOON = 10  # seconds


def fails(what, code, text, call):
    """Checks the error of call, and that it comes soon. With the code None, the text alone counts."""
    began = time.time()
    try:
        call()
    except KafkaException as e:
        err = e.args[0]
        took = time.time() - began
        assert code in (None, err.code()) and text in err.str(), f"{what}: {err!r}"
        assert took < SOON, f"{what}: only after {took:.0f} s"
        return
    raise AssertionError(f"{what}: no error")


def acls(bootstrap):
    rule = AclBinding(ResourceType.TOPIC, "t", ResourcePatternType.LITERAL, "User:u", "*", AclOperation.READ, AclPermissionType.ALLOW)
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_acls([rule], request_timeout=SOON)[rule].result()


def users(bootstrap):
    """Without security there are no users. An error of the whole response would crash librdkafka."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    assert admin.describe_user_scram_credentials().result(SOON) == {}
    admin.describe_user_scram_credentials(["nobody"])["nobody"].result(SOON)


def connect(bootstrap, **security):
    errors = []
    c = AdminClient({"bootstrap.servers": bootstrap, "error_cb": errors.append, **security})
    end = time.time() + SOON
    while time.time() < end and not errors:
        c.poll(0.1)
    if errors:
        raise KafkaException(errors[0])


def main():
    bootstrap = sys.argv[1]
    fails("ACLs", KafkaError.SECURITY_DISABLED, "only superusers can change users", lambda: acls(bootstrap))
    fails("users", KafkaError.RESOURCE_NOT_FOUND, "no user nobody", lambda: users(bootstrap))
    fails("SASL", KafkaError._AUTHENTICATION, "SASL PLAIN mechanism handshake failed", lambda: connect(
        bootstrap, **{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": "u", "sasl.password": "p"}))
    fails("TLS", None, "handshake failure", lambda: connect(bootstrap, **{"security.protocol": "SSL"}))
    print(f"missing features (librdkafka {confluent_kafka.libversion()[0]}): ok")


main()
