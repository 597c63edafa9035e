"""confluent-kafka (librdkafka): features that Chronik lacks fail with an error that names the cause, not a timeout.
usage: missing.py BOOTSTRAP"""

import sys
import time

import confluent_kafka
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AclBinding, AclOperation, AclPermissionType, AdminClient, ResourcePatternType, ResourceType

PATIENCE = 60  # seconds


def fails(what, code, text, call):
    """Checks the error of call. With the code None, the text alone counts."""
    try:
        call()
    except KafkaException as e:
        err = e.args[0]
        assert code in (None, err.code()) and text in err.str(), f"{what}: {err!r}"
        return
    raise AssertionError(f"{what}: no error")


def acls(bootstrap):
    rule = AclBinding(ResourceType.TOPIC, "t", ResourcePatternType.LITERAL, "User:u", "*", AclOperation.READ, AclPermissionType.ALLOW)
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_acls([rule], request_timeout=PATIENCE)[rule].result()


def users(bootstrap):
    """Without security there are no users. An error of the whole response would crash librdkafka."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    assert admin.describe_user_scram_credentials().result(PATIENCE) == {}
    admin.describe_user_scram_credentials(["nobody"])["nobody"].result(PATIENCE)


def connect(bootstrap, **security):
    errors = []
    c = AdminClient({"bootstrap.servers": bootstrap, "error_cb": errors.append, **security})
    end = time.time() + PATIENCE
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
