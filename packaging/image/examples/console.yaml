# One container instead of three: the broker, a schema registry, a web console and metrics.
# `docker compose logs` shows the console's URL with its token.
services:
  kafka:
    image: kbroker
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:8080:8080", "127.0.0.1:8081:8081"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: DOCKER://kafka:19092,HOST://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: DOCKER:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: DOCKER
      KBROKER_CONSOLE: 8080
      KBROKER_REGISTRY: 8081
      KBROKER_METRICS: 9404
