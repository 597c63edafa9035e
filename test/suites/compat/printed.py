"""Runs the settings that 'chronik user create --print' writes, as they are printed, in a program that sends a record.

usage: printed.py DIRECTORY CHRONIK FORMAT COMMAND...

The program, or for kcat the file with the settings, is the last argument of COMMAND."""

import pathlib
import subprocess
import sys

GO = """package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	if err := run(); err != nil {
		panic(err)
	}
}

func run() error {
	SETTINGS
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(context.Background(), &kgo.Record{Topic: "open", Value: []byte("x")}).FirstErr()
}
"""

PYTHON = """from kafka import KafkaProducer
SETTINGS
producer = KafkaProducer(**settings)
producer.send("open", b"x").get(20)
producer.close()
"""

JS = """SETTINGS
const producer = kafka.producer()
async function main() {
  await producer.connect()
  await producer.send({ topic: "open", messages: [{ value: "x" }] })
  await producer.disconnect()
}
main()
"""

PROGRAMS = {"go": ("main.go", GO), "python": ("main.py", PYTHON), "js": ("main.js", JS), "librdkafka": ("kcat.conf", "SETTINGS")}

directory, chronik, form, *command = sys.argv[1:]
directory, user = pathlib.Path(directory), f"printed-{form}"
admin = ["--client", str(directory / "admin.properties")]
settings = subprocess.run([chronik, "user", "create", user, "--print", form, *admin], stdout=subprocess.PIPE, text=True, check=True).stdout
subprocess.run([chronik, "acl", "create", "--user", user, "--produce", "open", *admin], stdout=subprocess.DEVNULL, check=True)
name, text = PROGRAMS[form]
program = directory / user / name
program.parent.mkdir()
program.write_text(text.replace("SETTINGS", settings))
subprocess.run([*command, str(program)], input="x\n", text=True, timeout=200, check=True)
print(f"settings for {form}: as printed, they work")
