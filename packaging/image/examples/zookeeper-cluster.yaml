# Three brokers that found each other through ZooKeeper. One more variable makes them a cluster.
x-shared: &shared
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka1:29099,2@kafka2:29099,3@kafka3:29099 # added
  KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  kafka1:
    image: kbroker # was confluentinc/cp-kafka
    ports: ["29092:29092"]
    environment:
      <<: *shared
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka1:19092,EXTERNAL://localhost:29092

  kafka2:
    image: kbroker # was confluentinc/cp-kafka
    ports: ["39092:39092"]
    environment:
      <<: *shared
      KAFKA_BROKER_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka2:19092,EXTERNAL://localhost:39092

  kafka3:
    image: kbroker # was confluentinc/cp-kafka
    ports: ["49092:49092"]
    environment:
      <<: *shared
      KAFKA_BROKER_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka3:19092,EXTERNAL://localhost:49092
