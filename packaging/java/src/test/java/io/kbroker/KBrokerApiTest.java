package io.kbroker;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.kbroker.junit.KBrokerTest;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.logging.Logger;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.opentest4j.TestAbortedException;

@Timeout(120)
class KBrokerApiTest {
    private static KafkaProducer<String, String> producer(Map<String, Object> properties) {
        return new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
    }

    private static void send(Map<String, Object> properties, String value) throws Exception {
        try (var producer = producer(properties)) {
            producer.send(new ProducerRecord<>("orders", value)).get();
        }
    }

    private static List<String> values(List<StoredRecord> records) {
        return records.stream().map(StoredRecord::valueAsString).toList();
    }

    @Test
    @KBrokerTest(topics = "orders:2")
    void recordsKeepTheirBytesStringsAndNulls(KBroker kafka) {
        byte[] binary = {0, -1, 10};
        kafka.produce("orders",
                NewRecord.of(binary).key("é😀\n").header("a", "1").header("a", binary).timestamp(1L << 41).partition(1),
                NewRecord.tombstone().key(binary).partition(1));
        kafka.produce("orders", List.of(NewRecord.of("other")), options -> options.partition(0));

        List<StoredRecord> records = kafka.records("orders", options -> options.partition(1));
        StoredRecord first = records.get(0);
        assertArrayEquals(binary, first.value());
        assertEquals("é😀\n", first.keyAsString());
        assertEquals(1L << 41, first.timestamp());
        assertEquals("a=1", first.headers().get(0).name() + "=" + first.headers().get(0).valueAsString());
        assertArrayEquals(binary, first.headers().get(1).value());
        assertNull(records.get(1).value());
        assertEquals(records, kafka.records("orders").subList(1, 3));
    }

    @Test
    @KBrokerTest(topics = "orders")
    void aRuleCountsItsHitsUntilItIsClosed(KBroker kafka) throws Exception {
        try (Rule rule = kafka.faults().add(Fault.on("Produce").error("NOT_ENOUGH_REPLICAS").count(2))) {
            assertEquals(0, rule.hits());
            send(kafka.clientProperties(), "a");
            kafka.waitForHits(rule).hits(2).await();
            assertEquals(2, rule.hits());
            assertEquals(List.of(rule.id()), kafka.requests(options -> options.failed(true)).get(0).faults());
        }
        try (Rule rule = kafka.faults().add(Fault.onAnyApi().delay(Duration.ofMillis(1500)))) {
            assertEquals(Duration.ofMillis(1500), rule.state().delay());
            assertEquals(rule.id(), kafka.faults().list().get(0).id());
        }
        assertEquals(List.of(), kafka.faults().list());
    }

    @Test
    @KBrokerTest(topics = "orders")
    void gapsAndTransactionsCanBeWritten(KBroker kafka) {
        kafka.produce("orders",
                NewGap.of(5), NewRecord.of("kept"), NewTransaction.of("abort").records(NewRecord.of("aborted")));
        assertEquals(List.of(5L), kafka.records("orders").stream().map(StoredRecord::offset).toList());
        assertEquals(List.of("kept", "aborted"), values(kafka.records("orders", options -> options.uncommitted(true))));
    }

    @Test
    @KBrokerTest(topics = "orders")
    void aHeldRequestGoesOnWhenItsRuleIsReleased(KBroker kafka) throws Exception {
        Rule rule = kafka.faults().add(Fault.on("Produce").hold(true));
        try (var producer = producer(kafka.clientProperties())) {
            var sent = producer.send(new ProducerRecord<>("orders", "a"));
            kafka.waitForHits(rule).await();
            assertEquals(List.of(), kafka.records("orders"));
            rule.release();
            assertEquals(0, sent.get().offset());
        }
        assertTrue(rule.state().active());
    }

    @Test
    @KBrokerTest(seed = "classpath:/prices.jsonl")
    void theClockExpiresSeededRecordsAndASnapshotBringsThemBack(KBroker kafka) {
        kafka.produce("prices", "text");
        kafka.produce("prices", new byte[] {'b'});
        String snapshot = kafka.snapshot();
        assertEquals(Duration.ofDays(8), kafka.clock().advance(Duration.ofDays(8)));
        assertEquals(List.of(), kafka.records("prices"));
        kafka.restore(snapshot);
        assertEquals(List.of("2.50", "text", "b"), values(kafka.records("prices")));
    }

    @Test
    @KBrokerTest
    void eachKindOfErrorHasItsException(KBroker kafka) {
        assertThrows(InvalidArgumentException.class, () -> kafka.faults().add(Fault.on("Prodce").error("X")));
        assertEquals(ControlException.class, assertThrows(Exception.class, () -> kafka.compact("none")).getClass());
        var wait = kafka.waitForTopic("none").timeout(Duration.ofMillis(10));
        assertSays("none", assertThrows(WaitTimeoutException.class, wait::await));
        assertThrows(InvalidArgumentException.class, () -> kafka.clientProperties("carol"));
        assertThrows(InvalidArgumentException.class, () -> kafka.node(2));
        assertThrows(InvalidArgumentException.class, () -> kafka.produce("large", "x".repeat(16 << 20)));
        assertSays("registry", assertThrows(IllegalStateException.class, kafka::registryUrl));
        assertThrows(BrokerFailedException.class, KBroker.builder().setting("num.partitions", "many")::start);
        assertThrows(InvalidArgumentException.class, KBroker.builder().seed("classpath:none")::start);
    }

    @Test
    @KBrokerTest(topics = "orders")
    void aWaitBlocksNoOtherThreadAndEndsAtAnInterrupt(KBroker kafka) {
        var waiting = CompletableFuture.runAsync(() -> kafka.waitForOffset("orders", 1).await());
        Thread.currentThread().interrupt();
        assertSays("interrupted", assertThrows(ControlException.class, kafka.waitForTopic("none")::await));
        assertEquals("", kafka.report());
        assertTrue(Thread.interrupted());
        kafka.produce("orders", "a");
        waiting.join();
    }

    @Test
    @KBrokerTest(topics = "orders")
    void warningsAreLogged(KBroker kafka) {
        var messages = new ArrayList<String>();
        Logger logger = Logger.getLogger("io.kbroker");
        logger.setFilter(record -> !messages.add(record.getMessage()));
        try {
            kafka.createTopics("orders:5");
        } finally {
            logger.setFilter(null);
        }
        assertTrue(messages.get(0).contains("orders"), messages::toString);
    }

    @Test
    @KBrokerTest(nodes = 3, topics = "orders")
    void aClusterSurvivesItsLeader(KBroker kafka) {
        assertEquals(kafka.bootstrap(), String.join(",", kafka.nodes().stream().map(Node::bootstrap).toList()));
        Node leader = kafka.node(kafka.waitForLeader("orders").await());
        Runnable[] steps = {leader::pause, leader::resume, leader::kill, leader::start, leader::stop};
        var states = new ArrayList<String>();
        for (Runnable step : steps) {
            step.run();
            states.add(kafka.status().nodes().get(leader.id() - 1).state());
        }
        assertEquals(List.of("paused", "running", "stopped", "running", "stopped"), states);
        kafka.waitForLeader("orders").await();
        kafka.produce("orders", "a");
        assertEquals(List.of("a"), values(kafka.records("orders")));
    }

    @Test
    @KBrokerTest(secure = true, registry = true, topics = "orders")
    void aSecureBrokerAdmitsTheUserOfTheClientProperties(KBroker kafka) throws Exception {
        kafka.acls().add("alice", List.of("write"), options -> options.topic("orders"));
        send(kafka.clientProperties("alice"), "a");
        assertEquals("User:alice", kafka.requests(options -> options.api("Produce")).get(0).principal());
        assertTrue(kafka.clientProperties().toString().contains(kafka.login().passwords().get("admin")));
        assertTrue(kafka.registryUrl().startsWith("http"));
    }

    @Test
    void aBrokerWithoutJUnitTakesItsPortAndStopsOnce() throws Exception {
        int port = Runs.freePort();
        KBroker kafka = KBroker.builder().port(port).start();
        assertEquals("127.0.0.1:" + port, kafka.bootstrap());
        kafka.close();
        kafka.close();
        assertFalse(Runs.isRunning(kafka));
    }

    @Test
    void aWaitThatNeverRanFailsTheClose() {
        KBroker kafka = KBroker.builder().start();
        kafka.waitForGroup("billing").lag(0);
        assertSays(".await()", assertThrows(IllegalStateException.class, kafka::close));
        assertFalse(Runs.isRunning(kafka));
    }

    @Test
    void aSystemPropertyGivesTheReleaseUnlessTheTestDoes() {
        System.setProperty("kbroker.release", "0.1");
        try {
            assertSays("0.1", assertThrows(RuntimeException.class, KBroker.builder()::start));
            KBroker.builder().release("3.9").start().close();
            KBroker.builder().setting("kbroker.release", "4.3").start().close();
        } finally {
            System.clearProperty("kbroker.release");
        }
    }

    @Test
    void aHostThatDiesFailsItsBrokersAndIsReplaced() {
        KBroker kafka = KBroker.builder().start();
        ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
        var failure = new AssertionError();
        assertThrows(BrokerFailedException.class, kafka.waitForTopic("none")::await);
        kafka.addReportTo(failure);
        assertSays("There is no report", failure.getSuppressed()[0]);
        assertThrows(BrokerFailedException.class, kafka::close);
        try (KBroker next = KBroker.builder().start()) {
            assertTrue(Runs.isRunning(next));
        }
    }

    @Test
    @KBrokerTest(topics = "orders")
    void aFailedTestGetsTheTopicsAndAnAbortedOneGetsNoReport(KBroker kafka) {
        var failed = new AssertionError();
        var aborted = new TestAbortedException();
        kafka.addReportTo(failed);
        kafka.addReportTo(aborted);
        assertSays("orders: 0 records", failed.getSuppressed()[0]);
        assertEquals(0, aborted.getSuppressed().length);
    }
}
