# Three Chronik nodes for development, without TLS and authentication.
#
#   docker build -t chronik:0.11.0 .    # in a checkout; or load the image of a release
#   docker compose -f deploy/compose-cluster.yaml up -d
#   docker compose -f deploy/compose-cluster.yaml exec chronik-1 /chronik cluster init    # only at the first start
#
#                    from this machine             from other services of this file
#   Kafka            127.0.0.1:9092, 9093, 9094    chronik-1:19092, chronik-2:19092, chronik-3:19092
#   schema registry  127.0.0.1:8081, 8082, 8083    chronik-1:8081, chronik-2:8081, chronik-3:8081
#   web console      127.0.0.1:9292, 9293, 9294
name: chronik-cluster

x-node: &node
  image: chronik:0.11.0
  # The image is in no registry. One of the same name there would be other software.
  pull_policy: never
  # Other services wait for this with "depends_on: {chronik-1: {condition: service_healthy}}".
  healthcheck:
    test: [CMD, /chronik, ready]
    interval: 2s
    start_period: 2m

x-settings: &settings
  CHRONIK_CLUSTER_PEERS: "1@chronik-1:9192,2@chronik-2:9192,3@chronik-3:9192"
  CHRONIK_KAFKA_LISTEN: "0.0.0.0:19092"
  CHRONIK_REGISTRY_LISTEN: "0.0.0.0:8081"
  # For commands in a container: docker compose -f deploy/compose-cluster.yaml exec chronik-1 /chronik status
  CHRONIK_BOOTSTRAP: "chronik-1:19092,chronik-2:19092,chronik-3:19092"

# Only this machine reaches the published ports, because they have no authentication. The admin port of a node has the same
# number in the container and on this machine, so that commands find it from both sides.
services:
  chronik-1:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: "1"
      CHRONIK_KAFKA_ADVERTISED: chronik-1
      CHRONIK_KAFKA_LISTENERS: "host=plaintext://0.0.0.0:9092?advertised=127.0.0.1"
      CHRONIK_ADMIN_LISTEN: "0.0.0.0:9292"
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:8081:8081", "127.0.0.1:9292:9292"]
    volumes: ["data-1:/data"]
  chronik-2:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: "2"
      CHRONIK_KAFKA_ADVERTISED: chronik-2
      CHRONIK_KAFKA_LISTENERS: "host=plaintext://0.0.0.0:9093?advertised=127.0.0.1"
      CHRONIK_ADMIN_LISTEN: "0.0.0.0:9293"
    ports: ["127.0.0.1:9093:9093", "127.0.0.1:8082:8081", "127.0.0.1:9293:9293"]
    volumes: ["data-2:/data"]
  chronik-3:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: "3"
      CHRONIK_KAFKA_ADVERTISED: chronik-3
      CHRONIK_KAFKA_LISTENERS: "host=plaintext://0.0.0.0:9094?advertised=127.0.0.1"
      CHRONIK_ADMIN_LISTEN: "0.0.0.0:9294"
    ports: ["127.0.0.1:9094:9094", "127.0.0.1:8083:8081", "127.0.0.1:9294:9294"]
    volumes: ["data-3:/data"]

volumes:
  data-1:
  data-2:
  data-3:
