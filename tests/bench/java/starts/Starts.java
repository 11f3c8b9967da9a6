import io.kbroker.KBroker;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.Locale;
import java.util.StringJoiner;
import java.util.function.Supplier;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;

/**
 * Starts brokers with one topic, and prints the figures as a line of JSON.
 *
 * <p>The arguments are the numbers of further brokers of kbroker and of Spring. Without them, it starts only the first.
 */
public class Starts {
    static final long TEST_MS = 100;
    static final StringJoiner FIGURES = new StringJoiner(", ", "{", "}");

    public static void main(String[] arguments) throws Exception {
        Supplier<AutoCloseable> ours = () -> KBroker.builder().topics("orders:3").start();
        time("first", ours, 1, 0);
        if (arguments.length > 0) {
            measureHost("first");
            time("further", ours, Integer.parseInt(arguments[0]), 0);
            measureHost("last");
            time("after_a_test", ours, 30, TEST_MS);
            timeSpring(Integer.parseInt(arguments[1]));
        }
        System.out.println(FIGURES);
        System.exit(0);
    }

    static void timeSpring(int further) throws Exception {
        Supplier<AutoCloseable> springs = () -> {
            var kafka = new EmbeddedKafkaKraftBroker(1, 3, "orders");
            kafka.afterPropertiesSet();
            return kafka::destroy;
        };
        if (further > 0) {
            time("spring_first", springs, 1, 0);
            time("spring_further", springs, further, 0);
        }
    }

    static void time(String name, Supplier<AutoCloseable> start, int count, long testMs) throws Exception {
        long[] starts = new long[count];
        long[] totals = new long[count];
        for (int i = 0; i < count; i++) {
            long begin = System.nanoTime();
            AutoCloseable broker = start.get();
            starts[i] = System.nanoTime() - begin;
            Thread.sleep(testMs);
            long end = System.nanoTime();
            broker.close();
            totals[i] = starts[i] + System.nanoTime() - end;
        }
        add(name + "_ms", medianMs(starts));
        add(name + "_with_stop_ms", medianMs(totals));
    }

    static void measureHost(String when) throws IOException {
        Path process = Path.of("/proc/" + ProcessHandle.current().children().findAny().orElseThrow().pid());
        if (Files.exists(process)) {
            String resident = Files.readString(process.resolve("status")).split("VmRSS:\\s*")[1].split(" ")[0];
            add("host_mib_after_" + when, Long.parseLong(resident) / 1024.0);
            add("host_descriptors_after_" + when, process.resolve("fd").toFile().list().length);
        }
    }

    static double medianMs(long[] nanoseconds) {
        Arrays.sort(nanoseconds);
        return nanoseconds[nanoseconds.length / 2] / 1e6;
    }

    static void add(String name, double value) {
        FIGURES.add(String.format(Locale.ROOT, "\"%s\": %.1f", name, value));
    }
}
