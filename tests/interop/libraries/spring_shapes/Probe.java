import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;

/** Uses a broker as a test would, and writes what it has seen to seen/CLASS, as lines of NAME=VALUE. */
abstract class Probe {
    private static final Duration PATIENCE = Duration.ofSeconds(60);
    private static final String TOPIC = "probe";
    private static final List<String> KEYS = List.of("auto.create.topics.enable", "delete.topic.enable",
            "num.partitions", "group.initial.rebalance.delay.ms", "transaction.max.timeout.ms", "message.max.bytes",
            "log.segment.bytes", "min.insync.replicas", "transaction.state.log.replication.factor");

    private final Map<String, Object> seen = new TreeMap<>();
    private final Map<String, Object> client = new HashMap<>();

    /** Returns the lines of KEY=VALUE that all clients need. */
    abstract List<String> clientProperties();

    abstract boolean usesTransactions();

    void probe(EmbeddedKafkaBroker broker) throws Exception {
        client.put("bootstrap.servers", broker.getBrokersAsString());
        clientProperties().forEach(line -> client.put(line.split("=", 2)[0], line.split("=", 2)[1]));
        seen.put("address", broker.getBrokersAsString());
        try (Admin admin = Admin.create(client)) {
            // Spring's cluster may not know all its nodes and topics yet.
            await().atMost(PATIENCE).ignoreExceptions().untilAsserted(() -> describe(admin, broker));
            admin.createTopics(List.of(new NewTopic(TOPIC, 1, (short) 1))).all().get();
            produce();
            consume();
            seen.put("committed", admin.listConsumerGroupOffsets(TOPIC).partitionsToOffsetAndMetadata().get().size());
        }
        Path file = Files.createDirectories(Path.of("seen")).resolve(getClass().getName());
        Files.write(file, seen.entrySet().stream().map(Object::toString).toList());
    }

    private void describe(Admin admin, EmbeddedKafkaBroker broker) throws Exception {
        var nodes = admin.describeCluster().nodes().get();
        assertEquals(broker.getBrokersAsString().split(",").length, nodes.size());
        seen.put("nodes", nodes.size());
        var node = new ConfigResource(ConfigResource.Type.BROKER, nodes.iterator().next().idString());
        Config config = admin.describeConfigs(List.of(node)).all().get().get(node);
        KEYS.forEach(key -> seen.put(key, config.get(key).value()));
        admin.describeTopics(broker.getTopics()).allTopicNames().get().forEach((name, topic) -> {
            seen.put("partitions of " + name, topic.partitions().size());
            // In a larger cluster, kbroker's topics have three replicas, and Spring's have one on each node.
            seen.put("replicas of " + name, Math.min(topic.partitions().get(0).replicas().size(), 3));
        });
    }

    private void produce() throws Exception {
        var properties = new HashMap<>(client);
        if (usesTransactions()) {
            properties.put("transactional.id", TOPIC);
        }
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer())) {
            if (usesTransactions()) {
                producer.initTransactions();
                producer.beginTransaction();
            }
            assertEquals(0, producer.send(new ProducerRecord<>(TOPIC, "tea")).get().offset());
            if (usesTransactions()) {
                producer.commitTransaction();
            }
        }
    }

    private void consume() {
        var properties = new HashMap<>(client);
        properties.putAll(Map.of("group.id", TOPIC, "auto.offset.reset", "earliest"));
        properties.putAll(Map.of("isolation.level", "read_committed", "fetch.max.wait.ms", 50));
        try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(TOPIC));
            seen.put("read", KafkaTestUtils.getSingleRecord(consumer, TOPIC, PATIENCE).value());
            consumer.commitSync();
        }
    }
}
