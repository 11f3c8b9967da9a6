import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.regex.Pattern;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.processor.api.ContextualProcessor;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.KeyValueStore;
import org.apache.kafka.streams.state.Stores;

/** Keeps totals in a map in front of the state store. The map outlives a task that moves away. */
public class CacheOutlivesTask extends ContextualProcessor<String, String, String, String> {
    private static final Map<String, Long> CACHE = new HashMap<>();
    private static final Pattern CENTS = Pattern.compile("\"cents\": (\\d+)");
    private static boolean isTwin;

    @Override
    public void process(Record<String, String> order) {
        var cents = CENTS.matcher(String.valueOf(order.value()));
        if (!cents.find() || order.key() == null) {
            System.err.println("skipping an unreadable order");
            return;
        }
        KeyValueStore<String, Long> totals = context().getStateStore("totals");
        var old = isTwin ? totals.get(order.key()) : CACHE.computeIfAbsent(order.key(), totals::get);
        var total = (old == null ? 0 : old) + Long.parseLong(cents.group(1));
        if (!isTwin) CACHE.put(order.key(), total);
        totals.put(order.key(), total);
        context().forward(order.withValue("{\"total\": " + total + "}"));
    }

    public static void main(String[] arguments) {
        isTwin = List.of(arguments).contains("--twin");
        var text = Serdes.String();
        var store = Stores.keyValueStoreBuilder(Stores.inMemoryKeyValueStore("totals"), text, Serdes.Long());
        var topology = new Topology()
            .addSource("orders", text.deserializer(), text.deserializer(), "orders")
            .addProcessor("sum", CacheOutlivesTask::new, "orders")
            .addStateStore(store, "sum")
            .addSink("invoices", "invoices", text.serializer(), text.serializer(), "sum");
        var settings = new Properties();
        settings.putAll(Map.of(
            "application.id", "billing",
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "processing.guarantee", "exactly_once_v2",
            "state.dir", System.getenv("STATE_DIR")));
        var streams = new KafkaStreams(topology, settings);
        streams.setUncaughtExceptionHandler(error -> {
            error.printStackTrace();
            return StreamThreadExceptionResponse.REPLACE_THREAD;
        });
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
