package io.kbroker.spring;

import io.kbroker.KBroker;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** Presents a running broker through Spring's interface. It uses the Kafka client that spring-kafka-test brings. */
final class EmbeddedKafkaAdapter implements EmbeddedKafkaBroker {
    private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofSeconds(60);
    private static final Duration POLL_TIMEOUT = Duration.ofMillis(20);

    private final KBroker kafka;
    private final int partitions;
    private final Set<String> topics = ConcurrentHashMap.newKeySet();
    private volatile int adminTimeoutSeconds;

    private EmbeddedKafkaAdapter(KBroker kafka, Attributes attributes) {
        this.kafka = kafka;
        this.partitions = attributes.annotation().partitions();
        this.adminTimeoutSeconds = attributes.annotation().adminTimeout();
        attributes.topics().forEach(topic -> topics.add(topic.split(":")[0]));
    }

    /** Returns an Object, so that its callers can be loaded without spring-kafka-test. */
    static Object of(KBroker kafka, Attributes attributes) {
        return new EmbeddedKafkaAdapter(kafka, attributes);
    }

    @Override
    public String getBrokersAsString() {
        return kafka.bootstrap();
    }

    @Override
    public Set<String> getTopics() {
        return new HashSet<>(topics);
    }

    @Override
    public int getPartitionsPerTopic() {
        return partitions;
    }

    @Override
    public void destroy() {
        kafka.close();
    }

    @Override
    public EmbeddedKafkaBroker adminTimeout(int seconds) {
        adminTimeoutSeconds = seconds;
        return this;
    }

    @Override
    public EmbeddedKafkaBroker kafkaPorts(int... ports) {
        throw tooLate("ports");
    }

    @Override
    public EmbeddedKafkaBroker brokerProperties(Map<String, String> properties) {
        throw tooLate("brokerProperties");
    }

    @Override
    public EmbeddedKafkaBroker brokerListProperty(String property) {
        throw tooLate("bootstrapServersProperty");
    }

    @Override
    public void addTopics(String... names) {
        addTopics(newTopics(names));
    }

    @Override
    public void addTopics(NewTopic... added) {
        addTopicsWithResults(added).values().stream().filter(Objects::nonNull).findFirst().ifPresent(error -> {
            throw new KafkaException(error);
        });
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... names) {
        return addTopicsWithResults(newTopics(names));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... added) {
        var results = new HashMap<String, Exception>();
        Admin admin = Admin.create(kafka.clientProperties());
        try {
            admin.createTopics(List.of(added)).values().forEach((name, future) -> results.put(name, errorOf(future)));
        } finally {
            admin.close(Duration.ZERO);
        }
        topics.addAll(results.keySet());
        return results;
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
        consumeFromAllEmbeddedTopics(consumer, false);
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String topic) {
        consumeFromEmbeddedTopics(consumer, false, topic);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String topic) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topic);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
        consumeFromEmbeddedTopics(consumer, false, names);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd, String... names) {
        List<String> unknown = Arrays.stream(names).filter(name -> !topics.contains(name)).toList();
        if (!unknown.isEmpty()) {
            throw new IllegalStateException(unknown + " are not among the embedded topics " + topics + ".");
        }
        var listener = new AssignmentListener();
        consumer.subscribe(List.of(names), listener);
        long deadline = System.nanoTime() + ASSIGNMENT_TIMEOUT.toNanos();
        while (listener.assigned == null) {
            if (System.nanoTime() - deadline > 0) {
                throw new IllegalStateException("The consumer got no partitions of " + List.of(names) + ".");
            }
            consumer.poll(POLL_TIMEOUT);
        }
        if (seekToEnd) {
            consumer.seekToEnd(listener.assigned);
        } else {
            consumer.seekToBeginning(listener.assigned);
        }
        listener.assigned.forEach(consumer::position); // a seek is lazy until then
    }

    private NewTopic[] newTopics(String[] names) {
        short replicas = (short) kafka.nodes().size();
        return Arrays.stream(names).distinct()
                .map(name -> new NewTopic(name, partitions, replicas))
                .toArray(NewTopic[]::new);
    }

    private Exception errorOf(KafkaFuture<Void> future) {
        try {
            future.get(adminTimeoutSeconds, TimeUnit.SECONDS);
            return null;
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            return interrupted;
        } catch (ExecutionException | TimeoutException error) {
            return error;
        }
    }

    private static IllegalStateException tooLate(String attribute) {
        return new IllegalStateException("The broker runs already. Set " + attribute + " on @EmbeddedKBroker.");
    }

    private static final class AssignmentListener implements ConsumerRebalanceListener {
        private Collection<TopicPartition> assigned;

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            assigned = partitions;
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            assigned = null;
        }
    }
}
