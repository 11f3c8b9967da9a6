"""The brokers of each library take part in `kbroker drill`, with a stock client."""

import json
import os

import pytest

from tests.interop.libraries.java_projects import LIBRARY, SHORT_LIVED
from tests.interop.libraries.toolchains import PROGRAM, attempt, copy, run
from tests.kit.jars import client_libs

# KafkaJS is not idempotent by default. The broker is never stopped.
NODE_TEST = """
import { Kafka, logLevel } from "kafkajs";
import { startBroker } from "kbroker";

const kafka = await startBroker({ topics: ["orders"] });
const producer = new Kafka({ brokers: kafka.brokers, logLevel: logLevel.NOTHING }).producer();
await producer.connect();
await producer.send({ topic: "orders", messages: [{ value: "tea" }] });
process.exit(0);
"""
GO_TEST = """package orders

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"kbroker.test/kbroker"
)

func TestOrder(t *testing.T) {
	kafka := kbroker.Start(t, kbroker.Topics("orders"))
	for try := 0; try < 3 && !order(t, kafka); try++ {
		t.Log("the transaction has failed")
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		records, err := kafka.Records(t.Context(), "orders")
		if len(records) == 1 {
			return
		}
		if err != nil || len(records) > 1 || time.Now().After(deadline) {
			t.Fatal(records, err)
		}
	}
}

func order(t *testing.T, kafka *kbroker.Broker) bool {
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.Addresses()...), kgo.TransactionalID("shop"),
		kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	record := &kgo.Record{Topic: "orders", Value: []byte("tea")}
	return client.BeginTransaction() == nil &&
		client.ProduceSync(t.Context(), record).FirstErr() == nil &&
		client.EndTransaction(t.Context(), kgo.TryCommit) == nil
}
"""
JAVA_TEST = """
import java.util.HashMap;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Main {
    public static void main(String[] arguments) throws Exception {
        try (var kafka = io.kbroker.KBroker.builder().topics("orders").start()) {
            var settings = new HashMap<>(kafka.clientProperties());
            settings.put("transactional.id", "shop");
            var text = new StringSerializer();
            for (int tries = 0; tries < 3; tries++) {
                try (var producer = new KafkaProducer<>(settings, text, text)) {
                    producer.initTransactions();
                    order(producer);
                    return;
                } catch (ProducerFencedException | InvalidProducerEpochException fenced) {
                    System.out.println(fenced);
                }
            }
            throw new AssertionError("no transaction has committed");
        }
    }

    static void order(Producer<String, String> producer) {
        while (true) {
            try {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>("orders", "tea"));
                producer.commitTransaction();
                return;
            } catch (ProducerFencedException | InvalidProducerEpochException fenced) {
                throw fenced;
            } catch (KafkaException abortable) {
                producer.abortTransaction();
            }
        }
    }
}
"""
OF_TRANSACTIONS = "lost-response,short-outage,lost-commit,busy-coordinator,aborted,fenced"
ALL_SURVIVED = pytest.mark.parametrize(
    "only", ["aborted", pytest.param(OF_TRANSACTIONS, marks=pytest.mark.full)]
)


def drills(folder, only, *command):
    """Return the results by name, and what kbroker has printed."""
    words = (PROGRAM, "drill", "--only", only, "--json", "drills.json", "--", *command)
    printed = attempt(folder, *words).stdout
    listed = json.loads((folder / "drills.json").read_text())["drills"]
    return {each["name"]: each["result"] for each in listed}, printed


def test_a_node_test_that_never_stops_its_broker_still_reports_its_mistake(tmp_path):
    copy("packaging/node", tmp_path / "packaging/node")
    project = copy("docs/examples/node", tmp_path / "docs/examples/node")
    run(project, "npm", "install", "--no-audit", "--no-fund", "--ignore-scripts")
    (project / "order.js").write_text(NODE_TEST)

    results, printed = drills(project, "lost-response", "node", "order.js")

    assert results == {"baseline": "ok", "lost-response": "failed"}, printed
    assert "stored-twice" in printed
    assert "did not stop" not in printed


@ALL_SURVIVED
def test_a_drill_reaches_go_tests_although_their_results_could_be_cached(tmp_path, only):
    copy("packaging/go", tmp_path / "packaging/go")
    project = copy("docs/examples/go", tmp_path / "docs/examples/go")
    (project / "orders_test.go").write_text(GO_TEST)
    run(project, "go", "mod", "tidy")

    results, printed = drills(project, only, "go", "test", "-vet=off", ".")

    assert results == dict.fromkeys(["baseline", *only.split(",")], "ok"), printed


@pytest.mark.java
@ALL_SURVIVED
def test_a_drill_reaches_the_brokers_of_java_tests(tmp_path, only):
    (tmp_path / "Main.java").write_text(JAVA_TEST)
    path = os.pathsep.join([".", f"{client_libs()}/*"])
    quick = [f"-J{each}" for each in SHORT_LIVED.split()]
    sources = ("-sourcepath", LIBRARY / "src/main/java")
    run(tmp_path, "javac", *quick, *sources, "-cp", path, "-d", ".", "Main.java")

    results, printed = drills(tmp_path, only, "java", *SHORT_LIVED.split(), "-cp", path, "Main")

    assert results == dict.fromkeys(["baseline", *only.split(",")], "ok"), printed
