// One producer, and a record to each of two partitions a transaction.
//
//   Transactions BOOTSTRAP TOPIC FIRST WARM_UP MEASURED
//
// prints the seconds of the FIRST transactions and, after WARM_UP more, those of the MEASURED ones.

import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public final class Transactions {
    private static final byte[] VALUE = new byte[100];

    public static void main(String[] args) {
        var config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("transactional.id", "bench");
        try (var producer =
                new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            double first = seconds(producer, args[1], Integer.parseInt(args[2]));
            seconds(producer, args[1], Integer.parseInt(args[3]));
            System.out.println(first + " " + seconds(producer, args[1], Integer.parseInt(args[4])));
        }
    }

    private static double seconds(KafkaProducer<byte[], byte[]> producer, String topic, int count) {
        long start = System.nanoTime();
        for (int i = 0; i < count; i++) {
            producer.beginTransaction();
            for (int partition = 0; partition < 2; partition++) {
                producer.send(new ProducerRecord<>(topic, partition, null, VALUE));
            }
            producer.commitTransaction();
        }
        return (System.nanoTime() - start) / 1e9;
    }
}
