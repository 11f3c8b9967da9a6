import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts an image with one of Testcontainers' classes, and writes and reads a record. */
public class Modules {
    @SuppressWarnings("deprecation")
    public static void main(String[] args) throws Exception {
        var image = DockerImageName.parse(args[1]);
        var asConfluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        switch (args[0]) {
            case "apache" -> {
                var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"));
                use(kafka, kafka::getBootstrapServers);
            }
            case "confluent" -> {
                var kafka = new ConfluentKafkaContainer(asConfluent);
                use(kafka, kafka::getBootstrapServers);
            }
            case "deprecated" -> {
                var kafka = new org.testcontainers.containers.KafkaContainer(asConfluent);
                use(kafka, kafka::getBootstrapServers);
            }
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    static void use(GenericContainer<?> container, Supplier<String> bootstrap) throws Exception {
        try (container) {
            container.withLogConsumer(frame -> System.err.print(frame.getUtf8String())).start();
            Map<String, Object> settings = Map.of(
                "bootstrap.servers", bootstrap.get(), "group.id", "readers", "auto.offset.reset", "earliest");
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                 var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                producer.send(new ProducerRecord<>("orders", "hello")).get();
                consumer.subscribe(List.of("orders"));
                consumer.poll(Duration.ofSeconds(60)).forEach(record -> System.out.println("read " + record.value()));
            }
        }
    }
}
