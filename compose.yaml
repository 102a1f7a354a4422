# Three nodes, each a broker and a controller: docker compose up --wait
# Clients on this machine use 127.0.0.1:9092. Clients in other containers use kafka-1:19092. See docs/get-started/installation.md.
name: raftkafka

x-node: &node
  build: .
  init: true
  stop_grace_period: 1m
  healthcheck:
    test: ["CMD", "kafka-broker-api-versions.sh", "--bootstrap-server", "localhost:19092"]
    interval: 10s
    timeout: 10s
    start_period: 30s

x-environment: &environment
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"

services:
  kafka-1:
    <<: *node
    hostname: kafka-1
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["kafka-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-1:19092,HOST://127.0.0.1:9092

  kafka-2:
    <<: *node
    hostname: kafka-2
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["kafka-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-2:19092,HOST://127.0.0.1:9093

  kafka-3:
    <<: *node
    hostname: kafka-3
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["kafka-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka-3:19092,HOST://127.0.0.1:9094

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
