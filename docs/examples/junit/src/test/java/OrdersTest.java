// Install the library and the program as docs/java.md says. Then run: mvn test
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.kbroker.Fault;
import io.kbroker.KBroker;
import io.kbroker.junit.KBrokerTest;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

@KBrokerTest(topics = "orders:3")
class OrdersTest {
    static KafkaProducer<String, String> producer(Map<String, Object> properties) {
        return new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
    }

    @Test
    void aRetriedOrderIsStoredOnce(KBroker kafka) throws Exception {
        var rule = kafka.faults().add(Fault.on("Produce").disconnect("after").count(2));

        try (var producer = producer(kafka.clientProperties())) {
            producer.send(new ProducerRecord<>("orders", "tea")).get();
        }

        assertEquals(2, rule.hits());
        assertEquals(List.of("tea"), kafka.records("orders").stream().map(record -> record.valueAsString()).toList());
    }

    @Test
    void aTransactionThatTakesTooLongCannotCommit(KBroker kafka) throws Exception {
        var properties = kafka.clientProperties();
        properties.put("transactional.id", "shop");
        try (var producer = producer(properties)) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", "tea")).get();

            kafka.clock().advance(Duration.ofMinutes(2));

            assertThrows(KafkaException.class, producer::commitTransaction);
        }
        assertEquals(List.of(), kafka.records("orders"));
    }
}
