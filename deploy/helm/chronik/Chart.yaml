apiVersion: v2
name: chronik
description: A Kafka-compatible broker with a schema registry
version: 0.6.1
appVersion: 0.6.1
kubeVersion: ">=1.28.0-0"
