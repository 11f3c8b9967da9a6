"""The rules for producers, with each client library."""

from contextlib import suppress

from tests.kbroker.harness.control.clients import Clients, send
from tests.kbroker.services.registry.clients import Http

from .libraries import Unsupported
from .scenario import MATRIX, scenario, values


def careful_producer(library):
    """Return an idempotent producer, or else one that does not retry."""
    with suppress(Unsupported):
        return library.producer(idempotent=True, acks=-1)
    return library.producer(retries=0)


def retry_a_stored_batch(kafka, library, is_faulty, **fault):
    producer = library.producer(idempotent=False) if is_faulty else careful_producer(library)
    producer.write("first")
    kafka.faults.add(api="Produce", count=1, **fault)
    producer.send("secret", key="order-1")
    producer.flush()
    return values(kafka).count("secret") > 1


@scenario(fix="idempotence", topics=["out"], quick=MATRIX["libraries"])
def test_retry_after_a_lost_response(kafka, library, is_faulty):
    return retry_a_stored_batch(kafka, library, is_faulty, disconnect="after")


@scenario(fix="idempotence", topics=["out"])
def test_retry_after_a_timeout_of_the_broker(kafka, library, is_faulty):
    return retry_a_stored_batch(kafka, library, is_faulty, error="REQUEST_TIMED_OUT", after=True)


@scenario(fix=lambda name: None if name == "kafkajs" else "idempotence", topics=["out"])
def test_retry_with_a_later_request_in_flight(kafka, library, is_faulty):
    producer = library.producer(idempotent=False) if is_faulty else careful_producer(library)
    producer.write("first")  # a broker accepts any sequence from an unknown producer
    rule = kafka.faults.add(api="Produce", error="NOT_ENOUGH_REPLICAS", delay=0.5, count=1)
    producer.send("created", key="secret")
    kafka.wait.hits(rule)
    # kafka-go has no idempotent producer, and even that of KafkaJS reorders concurrent sends.
    if library.name in ("kafkajs", "kafka-go") and not is_faulty and producer.flush():
        producer.write("created", key="secret")
    producer.send("paid", key="secret")
    assert not producer.flush()
    return values(kafka)[-1] != "paid"


@scenario(topics=["out"])
def test_ignore_a_delivery_error(kafka, library, is_faulty):
    kafka.faults.add(api="Produce", error="INVALID_RECORD", count=1)
    producer = library.producer()
    producer.send("secret")
    if producer.flush() and not is_faulty:
        library.producer().write("secret")  # kafka-python's producer is unusable after this error
    return not values(kafka)


@scenario(fix="acks", topics=["out"])
def test_write_without_acknowledgement(kafka, library, is_faulty):
    rule = kafka.faults.add(api="Produce", error="NOT_LEADER_OR_FOLLOWER", count=1)
    library.producer(idempotent=False, acks=0 if is_faulty else -1).write("secret")
    kafka.wait.hits(rule)
    return not values(kafka)


OTHER_HASHES = {"librdkafka": "murmur2", "sarama": "murmur2", "kafka-go": "by_key"}


@scenario(fix=lambda name: OTHER_HASHES.get(name, "by_key"), topics=["out:6"])
def test_partition_keys_differently_from_another_service(kafka, library, is_faulty):
    """A library that hashes with murmur2 by default gets its partitions from the application."""
    other = Clients(kafka).producer(client_id="shop", partitioner="murmur2_random")
    is_manual = is_faulty and library.name not in OTHER_HASHES
    partitioner = "manual" if is_manual else None if is_faulty else "murmur2"
    producer = library.producer(partitioner=partitioner)
    for number in range(20):
        send(other, "out", "1", key=f"secret {number}")
    for number in range(20):
        producer.write("2", key=f"secret {number}", partition=number % 6 if is_manual else None)
    return len({(each.key, each.partition) for each in kafka.records("out")}) > 20


@scenario(topics=["out"])
def test_create_a_producer_for_each_record(kafka, library, is_faulty):
    shared = None if is_faulty else library.producer()
    for number in range(100):
        producer = shared or library.producer()
        producer.write(str(number))
        if is_faulty:
            producer.close()
    return len(kafka.requests(api="ApiVersions")) >= 100


@scenario(fix="idempotence", topics=["out"])
def test_write_without_idempotence(kafka, library, is_faulty):
    if is_faulty:
        library.producer(idempotent=False).write("secret")
    else:
        with suppress(Unsupported):  # kafka-go has no correct twin
            library.producer(idempotent=True, acks=-1).write("secret")
    return values(kafka) and not kafka.requests(api="InitProducerId")


@scenario(topics=["out"], registry=True, quick=["librdkafka"])
def test_write_plain_text_to_a_topic_with_a_subject(kafka, library, is_faulty):
    assert Http(kafka.registry_url).register("out-value", '"bytes"') == 1
    library.producer().write("secret" if is_faulty else "\0\0\0\0\1secret")
    return kafka.records("out", decode=True)[0].decoded_value is None
