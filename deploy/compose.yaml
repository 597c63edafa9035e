# One Chronik node for development, without TLS and authentication.
#
#   docker build -t chronik:0.11.0 .    # in a checkout; or load the image of a release
#   docker compose -f deploy/compose.yaml up -d
#   docker compose -f deploy/compose.yaml exec chronik /chronik cluster init    # only at the first start
#
# Clients on this machine connect to 127.0.0.1:9092, and other services of this file to chronik:19092.
# The schema registry has port 8081 for both. The web console is at http://127.0.0.1:9292.
name: chronik
services:
  chronik:
    image: chronik:0.11.0
    # The image is in no registry. One of the same name there would be other software.
    pull_policy: never
    environment:
      CHRONIK_KAFKA_ADVERTISED: "127.0.0.1:9092"
      CHRONIK_KAFKA_LISTENERS: "services=plaintext://0.0.0.0:19092?advertised=chronik:19092"
      CHRONIK_REGISTRY_LISTEN: "0.0.0.0:8081"
    # Only this machine reaches the ports, because they have no authentication.
    ports:
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:8081:8081"
      - "127.0.0.1:9292:9292"
    volumes:
      - data:/data
    # Other services wait for this with "depends_on: {chronik: {condition: service_healthy}}".
    healthcheck:
      test: [CMD, /chronik, ready]
      interval: 2s
      start_period: 2m
volumes:
  data:
