# Three nodes, each a broker and a controller, and the web console on http://127.0.0.1:9080: docker compose up --wait
# Clients on this machine use 127.0.0.1:9092. Clients in containers use kafka-1:9092. See docs/get-started/containers.md.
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
  # A client learns the addresses of the listener that it has connected to, so each place needs its own listener.
  # HOST advertises the container's host name, for clients in any container. PUBLISHED is for the published port, and INTERNAL for brokers.
  KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092,PUBLISHED://:29092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT,PUBLISHED:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"

services:
  kafka-1:
    <<: *node
    hostname: kafka-1
    ports: ["127.0.0.1:9092:29092"]
    volumes: ["kafka-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: HOST://kafka-1:9092,INTERNAL://kafka-1:19092,PUBLISHED://127.0.0.1:9092

  kafka-2:
    <<: *node
    hostname: kafka-2
    ports: ["127.0.0.1:9093:29092"]
    volumes: ["kafka-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: HOST://kafka-2:9092,INTERNAL://kafka-2:19092,PUBLISHED://127.0.0.1:9093

  kafka-3:
    <<: *node
    hostname: kafka-3
    ports: ["127.0.0.1:9094:29092"]
    volumes: ["kafka-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: HOST://kafka-3:9092,INTERNAL://kafka-3:19092,PUBLISHED://127.0.0.1:9094

  console:
    build: .
    init: true
    command: raftkafka console --bootstrap-server kafka-1:9092,kafka-2:9092,kafka-3:9092 --host 0.0.0.0 --port 9080
    ports: ["127.0.0.1:9080:9080"]
    # The console stores nothing. Without this mount, the image would leave an anonymous volume behind.
    tmpfs: /var/lib/kafka/data
    healthcheck:
      test: ["CMD", "nc", "-z", "localhost", "9080"]
      interval: 10s
      timeout: 10s
      start_period: 1m

volumes:
  kafka-1:
  kafka-2:
  kafka-3:
