import java.util.Map;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.BatchMessageListener;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** A listener of Spring for Apache Kafka whose container begins and ends the transactions. */
public class SpringLoop {
    public static void main(String[] args) {
        String bootstrap = args[0], source = args[1], target = args[2];
        // It reads before it has a producer, and so waits until the transaction of one that was killed times out.
        var producers = new DefaultKafkaProducerFactory<>(
            Map.of("bootstrap.servers", bootstrap, "transaction.timeout.ms", 5000),
            new ByteArraySerializer(), new ByteArraySerializer());
        producers.setTransactionIdPrefix(target);
        var template = new KafkaTemplate<>(producers);
        var consumers = new DefaultKafkaConsumerFactory<>(
            Map.of(
                "bootstrap.servers", bootstrap, "auto.offset.reset", "earliest", "isolation.level", "read_committed",
                "session.timeout.ms", 6000),
            new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var properties = new ContainerProperties(source);
        properties.setGroupId(target);
        properties.setKafkaAwareTransactionManager(new KafkaTransactionManager<>(producers));
        properties.setMessageListener((BatchMessageListener<byte[], byte[]>) records ->
            records.forEach(record -> template.send(target, record.key(), record.value())));
        new KafkaMessageListenerContainer<>(consumers, properties).start();
    }
}
