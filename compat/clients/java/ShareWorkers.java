import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Share consumers that finish all records of a topic with one partition.
 *
 * <p>Arguments: BOOTSTRAP GROUP TOPIC CONSUMERS RECORDS [KEY=VALUE]... With explicit
 * acknowledgements, the value "reject" is rejected, "poison" is always released, "retry" is released
 * once and "slow" is renewed once. Prints the number of deliveries, and the seconds from the first
 * to the last.
 */
public class ShareWorkers {
    static final int DELIVERY_LIMIT = 5;
    static final BitSet finished = new BitSet();
    static final BitSet renewed = new BitSet();
    static volatile long remaining;
    static long deliveries, firstNs, lastNs;

    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("group.id", args[1]);
        remaining = Long.parseLong(args[4]);
        for (int i = 5; i < args.length; i++) {
            String[] pair = args[i].split("=", 2);
            config.put(pair[0], pair[1]);
        }
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        List<Thread> threads = new ArrayList<>();
        for (int i = 0; i < Integer.parseInt(args[3]); i++) {
            threads.add(new Thread(() -> consume(config, args[2])));
            threads.get(i).start();
        }
        for (Thread thread : threads) thread.join();
        System.out.println(deliveries + " " + (lastNs - firstNs) / 1e9);
    }

    static void consume(Properties config, String topic) {
        boolean isExplicit = "explicit".equals(config.get("share.acknowledgement.mode"));
        var bytes = new ByteArrayDeserializer();
        try (var consumer = new KafkaShareConsumer<>(config, bytes, bytes)) {
            consumer.subscribe(List.of(topic));
            while (remaining > 0) {
                var records = consumer.poll(Duration.ofMillis(200));
                if (records.isEmpty()) continue;
                synchronized (finished) {
                    lastNs = System.nanoTime();
                    if (deliveries == 0) firstNs = lastNs;
                    for (var record : records) {
                        AcknowledgeType type = isExplicit ? verdict(record) : AcknowledgeType.ACCEPT;
                        if (isExplicit) consumer.acknowledge(record, type);
                        count(record, type);
                    }
                }
            }
            consumer.commitSync();
        }
    }

    static AcknowledgeType verdict(ConsumerRecord<byte[], byte[]> record) {
        String value = new String(record.value());
        if (value.equals("reject")) return AcknowledgeType.REJECT;
        if (value.equals("poison") || value.equals("retry") && record.deliveryCount().get() == 1) {
            return AcknowledgeType.RELEASE;
        }
        boolean renews = value.equals("slow") && !renewed.get((int) record.offset());
        return renews ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT;
    }

    static void count(ConsumerRecord<byte[], byte[]> record, AcknowledgeType type) {
        int offset = (int) record.offset();
        if (type == AcknowledgeType.RENEW) {
            renewed.set(offset);
            return;
        }
        deliveries++;
        boolean returns = type == AcknowledgeType.RELEASE && record.deliveryCount().get() < DELIVERY_LIMIT;
        if (!returns && !finished.get(offset)) {
            finished.set(offset);
            remaining--;
        }
    }
}
