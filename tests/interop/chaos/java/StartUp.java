import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The calls of start_up.py with Java's client. The argument is the bootstrap address. */
public class StartUp {
    private static final String NAME = "new";

    public static void main(String[] args) {
        try {
            administer(args[0]);
            produce(args[0]);
            consume(args[0]);
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static void administer(String bootstrap) throws Exception {
        try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic(NAME, 1, (short) 1))).all().get();
            if (!admin.listTopics().names().get().contains(NAME)) throw new AssertionError("not listed");
            admin.describeTopics(List.of(NAME)).allTopicNames().get();
            admin.describeConfigs(List.of(new ConfigResource(ConfigResource.Type.TOPIC, NAME))).all().get();
            admin.listOffsets(Map.of(new TopicPartition(NAME, 0), OffsetSpec.earliest())).all().get();
            admin.listConsumerGroupOffsets(NAME).all().get();
        }
    }

    private static void produce(String bootstrap) throws Exception {
        var config = Map.<String, Object>of("bootstrap.servers", bootstrap);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (var value : List.of("a", "b", "c")) producer.send(new ProducerRecord<>(NAME, value)).get();
        }
    }

    private static void consume(String bootstrap) {
        var consumer = new KafkaConsumer<>(
            Map.<String, Object>of(
                "bootstrap.servers", bootstrap, "group.id", NAME, "auto.offset.reset", "earliest",
                "enable.auto.commit", false),
            new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(NAME));
        while (true) {
            if (consumer.poll(Duration.ofSeconds(1)).isEmpty()) continue;
            try {
                consumer.commitSync();
            } catch (CommitFailedException | RebalanceInProgressException evicted) {
                System.err.println("The records will come again: " + evicted);
            }
        }
    }
}
