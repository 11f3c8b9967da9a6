// One producer that sends records without keys as fast as it can, in any number of runs.
//
//   java Records KEY=VALUE...
//
// A line TOPIC RECORDS BYTES on standard input is a run. It is answered with the seconds until all records
// were acknowledged. With a transactional.id, the producer commits every 100 ms.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public final class Records {
    private static final long TRANSACTION_NS = 100_000_000;

    private final KafkaProducer<byte[], byte[]> producer;
    private final boolean isTransactional;
    private final AtomicReference<Exception> failure = new AtomicReference<>();
    private final Callback keepFailure = (metadata, error) -> failure.compareAndSet(null, error);

    private Records(Properties config) {
        producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());
        isTransactional = config.containsKey("transactional.id");
        if (isTransactional) {
            producer.initTransactions();
        }
    }

    private double run(String topic, long records, int bytes) throws Exception {
        byte[] value = new byte[bytes];
        new Random(0).nextBytes(value);
        producer.partitionsFor(topic);
        long started = System.nanoTime();
        if (isTransactional) {
            while (records > 0) {
                producer.beginTransaction();
                records -= send(topic, value, records, TRANSACTION_NS);
                producer.commitTransaction();
            }
        } else {
            send(topic, value, records, Long.MAX_VALUE);
            producer.flush();
        }
        throwFailure();
        return (System.nanoTime() - started) / 1e9;
    }

    // Returns how many of the records were sent within the time.
    private long send(String topic, byte[] value, long records, long limitNs) throws Exception {
        long started = System.nanoTime();
        long sent = 0;
        for (; sent < records && System.nanoTime() - started < limitNs; sent++) {
            producer.send(new ProducerRecord<>(topic, value), keepFailure);
            throwFailure();
        }
        return sent;
    }

    private void throwFailure() throws Exception {
        if (failure.get() != null) {
            throw failure.get();
        }
    }

    public static void main(String[] args) throws Exception {
        Properties config = new Properties();
        for (String setting : args) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        Records client = new Records(config);
        BufferedReader runs = new BufferedReader(new InputStreamReader(System.in));
        for (String line = runs.readLine(); line != null; line = runs.readLine()) {
            String[] words = line.split(" ");
            System.out.println(client.run(words[0], Long.parseLong(words[1]), Integer.parseInt(words[2])));
        }
        client.producer.close();
    }
}
