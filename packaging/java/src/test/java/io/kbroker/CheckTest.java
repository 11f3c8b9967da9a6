package io.kbroker;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

class CheckTest {
    private static KBroker withADuplicate(StartOptions options) throws Exception {
        KBroker kafka = options.topics("orders").start();
        kafka.faults().add(Fault.on("Produce").disconnect("after").count(1));
        var properties = kafka.clientProperties();
        properties.put("enable.idempotence", false);
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("orders", "tea")).get();
        }
        assertEquals(2, kafka.records("orders").size());
        return kafka;
    }

    @Test
    void anErrorFailsTheCloseUnlessItIsAllowed() throws Exception {
        KBroker kafka = withADuplicate(KBroker.builder().check(true));
        assertSays("stored-twice", assertThrows(CheckFailedException.class, kafka::close));
        try (KBroker allowing = withADuplicate(KBroker.builder().check(true).allow("stored-twice"))) {
            allowing.verify();
        }
    }

    @Test
    void verifyFailsOnceWhetherAnOptionOrASystemPropertyAsksForTheCheck() throws Exception {
        try (KBroker kafka = withADuplicate(KBroker.builder().check(true))) {
            assertSays("stored-twice", assertThrows(CheckFailedException.class, kafka::verify));
        }
        System.setProperty("kbroker.check", "true");
        try (KBroker kafka = withADuplicate(KBroker.builder())) {
            assertSays("stored-twice", assertThrows(CheckFailedException.class, kafka::verify));
        } finally {
            System.clearProperty("kbroker.check");
        }
    }
}
