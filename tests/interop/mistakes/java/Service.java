import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** The clients and the business logic that the Java applications share. */
class Service {
    static final String BOOTSTRAP = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
    private static volatile boolean running = true;

    static boolean isTwin(String[] arguments) {
        return List.of(arguments).contains("--twin");
    }

    static Consumer<String, String> subscribed(Map<String, Object> more) {
        var settings = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", BOOTSTRAP, "group.id", "billing", "auto.offset.reset", "earliest",
            "enable.auto.commit", false, "isolation.level", "read_committed",
            "session.timeout.ms", 6000, "heartbeat.interval.ms", 1000));
        settings.putAll(more);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("orders"));
        return consumer;
    }

    static Producer<String, String> transactional(String id) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", BOOTSTRAP, "transactional.id", id, "transaction.timeout.ms", 10_000,
            "request.timeout.ms", 2000, "delivery.timeout.ms", 2500);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        return producer;
    }

    interface Handler {
        void handle(ConsumerRecords<String, String> records) throws Exception;
    }

    /** Passes each poll to the handler until SIGTERM, which waits for the calling thread to end. */
    static void eachPoll(Consumer<String, String> consumer, Handler handler) throws Exception {
        var caller = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            running = false;
            try {
                caller.join();
            } catch (InterruptedException error) {
                Thread.currentThread().interrupt();
            }
        }));
        while (running) {
            var records = consumer.poll(Duration.ofMillis(200));
            if (!records.isEmpty()) handler.handle(records);
        }
    }

    static boolean isOrder(String value) {
        // A larger one could never be written, and would abort every transaction that has it.
        return value != null && value.length() < 1_000_000 && value.startsWith("{\"id\"") && value.endsWith("}");
    }

    /** Writes the invoices of a poll, and its offsets, in one transaction. */
    static void bill(Producer<String, String> producer, Consumer<String, String> consumer,
            ConsumerRecords<String, String> records) throws InterruptedException {
        producer.beginTransaction();
        for (var record : records) {
            Thread.sleep(5);
            if (isOrder(record.value())) producer.send(new ProducerRecord<>("invoices", record.key(), record.value()));
        }
        producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
    }

    static void rewind(Consumer<String, String> consumer, ConsumerRecords<String, String> records) {
        for (var partition : records.partitions()) consumer.seek(partition, records.records(partition).get(0).offset());
    }
}
