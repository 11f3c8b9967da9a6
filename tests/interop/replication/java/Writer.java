// A producer on Java's client that outlives the deaths of brokers. It says what becomes of its
// records in the lines of tests/interop/writer.py, and ends on SIGTERM.
//
//   Writer BOOTSTRAP TOPIC PARTITIONS RATE KEY=VALUE...

import java.nio.charset.StandardCharsets;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public final class Writer {
    private static final int UNDER_WAY_MAX = 2_000;
    private static final byte[] KEY = "java".getBytes(StandardCharsets.US_ASCII);

    private static final StringBuffer LINES = new StringBuffer();

    public static void main(String[] args) throws Exception {
        int partitions = Integer.parseInt(args[2]);
        int rate = Integer.parseInt(args[3]);
        var config = new Properties();
        config.put("bootstrap.servers", args[0]);
        for (int i = 4; i < args.length; i++) {
            int equals = args[i].indexOf('=');
            config.put(args[i].substring(0, equals), args[i].substring(equals + 1));
        }
        var stopping = new AtomicBoolean();
        var ended = new CountDownLatch(1);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stopping.set(true);
            try {
                ended.await();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }));
        var underWay = new AtomicInteger();
        int count = 0;
        try (var producer =
                new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            long start = System.nanoTime();
            while (!stopping.get()) {
                say(); // on every turn, since a writer that is behind its rate never waits
                boolean isAhead = 1e9 * count / rate > System.nanoTime() - start;
                if (isAhead || underWay.get() >= UNDER_WAY_MAX) {
                    Thread.sleep(1);
                    continue;
                }
                int number = count++;
                byte[] value = Integer.toString(number).getBytes(StandardCharsets.US_ASCII);
                underWay.incrementAndGet();
                producer.send(new ProducerRecord<>(args[1], number % partitions, KEY, value),
                    (metadata, error) -> {
                        underWay.decrementAndGet();
                        LINES.append(error != null
                            ? "error " + error + "\n"
                            : metadata.partition() + " " + metadata.offset() + " " + number + "\n");
                    });
            }
        }
        LINES.append("sent " + count + "\n");
        say();
        ended.countDown();
    }

    private static void say() {
        synchronized (LINES) {
            if (LINES.length() > 0) {
                System.out.print(LINES);
                System.out.flush();
                LINES.setLength(0);
            }
        }
    }
}
