import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;

import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The application of pipeline.py. Arguments: the number of records, and bootstrap addresses. */
public final class Pipeline {
    public static void main(String[] arguments) {
        int count = Integer.parseInt(arguments[0]);
        for (String bootstrap : List.of(arguments).subList(1, arguments.length)) {
            start(bootstrap, () -> write(bootstrap, count));
            start(bootstrap, () -> copy(bootstrap));
            start(bootstrap, () -> read(bootstrap));
        }
    }

    private static void start(String bootstrap, Callable<Void> part) {
        new Thread(() -> {
            try {
                part.call();
            } catch (Throwable error) {
                System.out.println("failed " + bootstrap);
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        }).start();
    }

    private static Void write(String bootstrap, int count) throws Exception {
        try (var producer = producer(Map.of("bootstrap.servers", bootstrap))) {
            List<Future<?>> sent = new ArrayList<>();
            for (int number = 0; number < count; number++) {
                sent.add(producer.send(new ProducerRecord<>("in", "" + number % 5, "" + number)));
                Thread.sleep(30);
            }
            for (Future<?> each : sent) {
                each.get();
            }
        }
        return null;
    }

    private static Void copy(String bootstrap) {
        var consumer = consumer(bootstrap, "copy", "in");
        var producer = producer(Map.of("bootstrap.servers", bootstrap, "transactional.id", "copy"));
        producer.initTransactions();
        while (true) {
            ConsumerRecords<String, String> records = consumer.poll(Duration.ofSeconds(1));
            if (records.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            try {
                records.forEach(each -> producer.send(new ProducerRecord<>("out", each.key(), each.value())));
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                producer.commitTransaction();
            } catch (CommitFailedException error) {
                producer.abortTransaction();
                for (var partition : records.partitions()) {
                    try {
                        consumer.seek(partition, records.records(partition).get(0).offset());
                    } catch (IllegalStateException lost) {
                        continue; // its next owner begins at the committed offset
                    }
                }
            }
        }
    }

    private static Void read(String bootstrap) {
        var consumer = consumer(bootstrap, "read", "out");
        while (true) {
            ConsumerRecords<String, String> records = consumer.poll(Duration.ofSeconds(1));
            records.forEach(each -> System.out.println(bootstrap + " " + each.value()));
            try {
                consumer.commitSync(records.nextOffsets());
            } catch (CommitFailedException | RebalanceInProgressException error) {
                continue; // the next poll rejoins, and the records come again
            }
        }
    }

    private static KafkaProducer<String, String> producer(Map<String, Object> config) {
        return new KafkaProducer<>(new HashMap<>(config), new StringSerializer(), new StringSerializer());
    }

    private static KafkaConsumer<String, String> consumer(String bootstrap, String group, String topic) {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", bootstrap,
            "group.id", group,
            "group.protocol", System.getenv().getOrDefault("GROUP_PROTOCOL", "classic"),
            "auto.offset.reset", "earliest",
            "enable.auto.commit", false,
            "isolation.level", "read_committed");
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        // Without a listener, an eviction can take the partitions away in the middle of a poll (docs/client-bugs.md).
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
        });
        return consumer;
    }
}
