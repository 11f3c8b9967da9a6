import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Polls with a consumer of the consumer protocol, and with a share consumer, until each fails.
 *
 * <p>Arguments: BOOTSTRAP TOPIC SECONDS. Prints a line for each: its exception, or "none".
 */
public class FirstFailure {
    public static void main(String[] args) {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("group.id", "first-failure");
        var bytes = new ByteArrayDeserializer();
        long polls = Long.parseLong(args[2]) * 10;
        var wait = Duration.ofMillis(100); // a share consumer throws only when a poll begins
        var share = new KafkaShareConsumer<>(config, bytes, bytes);
        share.subscribe(List.of(args[1]));
        config.put("group.protocol", "consumer");
        var consumer = new KafkaConsumer<>(config, bytes, bytes);
        consumer.subscribe(List.of(args[1]));
        report(() -> consumer.poll(wait), polls);
        report(() -> share.poll(wait), polls);
        System.exit(0);
    }

    static void report(Runnable poll, long polls) {
        try {
            for (long i = 0; i < polls; i++) poll.run();
            System.out.println("none");
        } catch (RuntimeException error) {
            System.out.println(error);
        }
    }
}
