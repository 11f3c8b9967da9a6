// Run with: kbroker run --control 127.0.0.1:0 --topic orders -- mvn test
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

class OrdersTest {
    static final HttpClient HTTP = HttpClient.newHttpClient();

    static String control(String operation, String fields) throws Exception {
        var request = HttpRequest.newBuilder(URI.create(System.getenv("KBROKER_CONTROL_URL") + "/v1/" + operation))
                .header("Authorization", "Bearer " + System.getenv("KBROKER_CONTROL_TOKEN"))
                .POST(HttpRequest.BodyPublishers.ofString(fields))
                .build();
        var response = HTTP.send(request, HttpResponse.BodyHandlers.ofString());
        assertEquals(200, response.statusCode(), response.body());
        return response.body();
    }

    @BeforeEach
    void reset() throws Exception {
        control("reset", "{}");
    }

    @Test
    void aTransactionThatTakesTooLongCannotCommit() throws Exception {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"), "transactional.id", "shop");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(new ProducerRecord<>("orders", "a")).get();

            control("clock/advance", "{\"seconds\": 120}");

            assertThrows(KafkaException.class, producer::commitTransaction);
        }
        assertEquals("{\"records\": []}", control("records", "{\"topic\": \"orders\"}"));
    }
}
