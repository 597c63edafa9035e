apiVersion: v2
name: chronik
description: A Kafka-compatible broker with a schema registry
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.28.0-0"
