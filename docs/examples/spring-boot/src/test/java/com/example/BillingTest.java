// Install the library and the program as docs/java.md says. Then run: mvn test
package com.example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.kbroker.Fault;
import io.kbroker.KBroker;
import io.kbroker.spring.EmbeddedKBroker;
import java.time.Duration;
import java.util.List;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.annotation.DirtiesContext;

@SpringBootTest
@EmbeddedKBroker(topics = {"orders", "invoices"}) // instead of @EmbeddedKafka
@DirtiesContext(classMode = DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD) // a fresh broker for each test
class BillingTest {
    @Autowired
    KBroker kafka;

    @Autowired
    EmbeddedKafkaBroker embedded;

    @Test
    void anInvoiceSurvivesErrorsAndExpiresAfterAWeek() {
        var rule = kafka.faults().add(Fault.on("Produce").topic("invoices").error("NOT_ENOUGH_REPLICAS").count(2));

        kafka.produce("orders", "tea");
        kafka.waitForGroup("billing").lag(0).await();

        assertEquals(2, rule.hits());
        assertEquals("invoice for tea", kafka.records("invoices").get(0).valueAsString());

        kafka.clock().advance(Duration.ofDays(8));

        assertEquals(List.of(), kafka.records("invoices"));
    }

    @Test
    void aTestThatWasWrittenForEmbeddedKafkaStillPasses() {
        var properties = KafkaTestUtils.consumerProps(embedded, "auditor", false);
        try (var consumer = new KafkaConsumer<Integer, String>(properties)) {
            embedded.consumeFromAnEmbeddedTopic(consumer, "invoices");

            kafka.produce("orders", "coffee");

            assertEquals("invoice for coffee", KafkaTestUtils.getSingleRecord(consumer, "invoices").value());
        }
    }
}
