"""kcat: one record for each case on standard input; see security.py."""

import subprocess
import sys

for line in sys.stdin:
    address, protocol, mechanism, user, password, ca, topic = line.split()
    settings = {"bootstrap.servers": address, "security.protocol": protocol, "message.timeout.ms": 8000}
    if protocol.startswith("SASL"):
        settings |= {"sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password}
    if protocol.endswith("SSL"):
        settings["ssl.ca.location"] = ca
    command = ["kcat", "-P", "-t", topic]
    for name, value in settings.items():
        command += ["-X", f"{name}={value}"]
    done = subprocess.run(command, input="x\n", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=30)
    print("ok" if done.returncode == 0 else done.stdout.replace("\n", " "), flush=True)
