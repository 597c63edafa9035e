"""Logins, TLS and ACLs as clients see them: each protocol and mechanism, and for each error the message of the client.

usage: security.py DIRECTORY ADDRESS NAME COMMAND...

COMMAND reads cases from standard input and prints one line for each: ok, or the message of the client. A case is
"address protocol mechanism user password CA topic"."""

import re
import subprocess
import sys

# What clients print for each error.
WRONG_PASSWORD = r"authentication failed: the user name or the password is wrong"
WRONG_CA = r"certificate verify failed|unable to verify the first certificate|PKIX path|CERTIFICATE_VERIFY_FAILED|signed by unknown authority"
WRONG_NAME = r"hostname mismatch|IP address mismatch|does not match certificate|Hostname/IP does not match|No subject alternative|certificate is valid for"
NO_RIGHT = r"[Tt]opic ?[Aa]uthorization ?[Ff]ailed|[Nn]ot authorized to access (this )?topic"

# Clients that print less.
LESS = {
    # librdkafka has one message for all faults of a certificate.
    "confluent-kafka": {WRONG_NAME: WRONG_CA},
    "kcat": {WRONG_NAME: WRONG_CA},
    # With SaslHandshake v0 a node can only close the connection, after a wait. The producer asks for all topics, and then a forbidden one
    # is just missing.
    "kafka-python-2.0.2": {WRONG_PASSWORD: r"Connection reset|[Ss]ocket disconnected|timed out", NO_RIGHT: r"Failed to update metadata"},
    # It drops a response that arrives together with the end of the connection.
    "kafka-python": {WRONG_PASSWORD: WRONG_PASSWORD + r"|socket disconnected"},
}


def cases(directory, address, name):
    host, port = address.split(":")
    ca, other = f"{directory}/ca/ca.crt", f"{directory}/other/ca.crt"
    main, plain, tls, open_ = (f"{host}:{int(port) + i}" for i in range(4))
    unnamed = f"127.0.0.2:{int(port) + 4}"  # the certificate does not have this address
    for protocol, at in (("SASL_SSL", main), ("SASL_PLAINTEXT", plain)):
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"):
            if mechanism != "PLAIN" or protocol == "SASL_SSL":  # a node takes PLAIN only inside TLS
                yield [at, protocol, mechanism, name, "secret-1", ca, "open"], "^ok$"
    yield [tls, "SSL", "-", "-", "-", ca, "open"], "^ok$"
    yield [open_, "PLAINTEXT", "-", "-", "-", "-", "open"], "^ok$"
    for mechanism in ("SCRAM-SHA-512", "PLAIN"):
        yield [main, "SASL_SSL", mechanism, name, "wrong", ca, "open"], WRONG_PASSWORD
    yield [main, "SASL_SSL", "SCRAM-SHA-512", "nobody-" + name, "secret-1", ca, "open"], WRONG_PASSWORD
    yield [main, "SASL_SSL", "SCRAM-SHA-512", name, "secret-1", other, "open"], WRONG_CA
    yield [unnamed, "SASL_SSL", "SCRAM-SHA-512", name, "secret-1", ca, "open"], WRONG_NAME
    yield [main, "SASL_SSL", "SCRAM-SHA-512", name, "secret-1", ca, "closed"], NO_RIGHT


def main():
    directory, address, name, *command = sys.argv[1:]
    expected = list(cases(directory, address, name))
    stdin = "".join(" ".join(c) + "\n" for c, _ in expected)
    got = subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, timeout=200).stdout.splitlines()
    wrong = abs(len(got) - len(expected))
    if wrong:
        print(f"{name}: {len(got)} answers to {len(expected)} cases")
    for (case, want), answer in zip(expected, got):
        want = LESS.get(name, {}).get(want, want)
        if not re.search(want, answer):
            wrong += 1
            print(f"{name}: {' '.join(case)}\n  want {want}\n  got  {answer}")
    print(f"security {name}: {len(expected) - wrong} of {len(expected)} cases ok")
    sys.exit(wrong > 0)


main()
