import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Comparator;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.AbstractDeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.StateRecoveryOptions;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** A job of Apache Flink, which goes on from its latest checkpoint. Its transactions outlive its process. */
public class FlinkLoop {
    public static void main(String[] args) throws Exception {
        Path checkpoints = Path.of(args[0]);
        var naming = TransactionNamingStrategy.valueOf(args[1]);
        String bootstrap = args[2], source = args[3], target = args[4];
        var configuration = new Configuration();
        configuration.set(CheckpointingOptions.CHECKPOINTING_INTERVAL, Duration.ofMillis(500));
        configuration.set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, checkpoints.toUri().toString());
        String latest = latest(checkpoints);
        if (latest != null) configuration.set(StateRecoveryOptions.SAVEPOINT_PATH, latest);

        var environment = StreamExecutionEnvironment.getExecutionEnvironment(configuration);
        environment.setParallelism(2);
        var records = KafkaSource.<byte[]>builder()
            .setBootstrapServers(bootstrap)
            .setTopics(source)
            .setGroupId(target)
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new Bytes())
            .setProperty("isolation.level", "read_committed")
            .build();
        var sink = KafkaSink.<byte[]>builder()
            .setBootstrapServers(bootstrap)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(target)
            .setTransactionNamingStrategy(naming)
            .setProperty("transaction.timeout.ms", "600000")  // Flink's default is longer than brokers allow
            .setRecordSerializer(
                KafkaRecordSerializationSchema.builder().setTopic(target).setValueSerializationSchema(new Bytes()).build())
            .build();
        environment.fromSource(records, WatermarkStrategy.noWatermarks(), source).sinkTo(sink);
        environment.execute();
    }

    /** The folder of the latest checkpoint that is complete, or null. */
    private static String latest(Path checkpoints) throws IOException {
        try (var files = Files.walk(checkpoints, 3)) {
            return files.filter(file -> file.endsWith("_metadata"))
                .max(Comparator.comparingLong(file -> file.toFile().lastModified()))
                .map(file -> file.getParent().toUri().toString())
                .orElse(null);
        }
    }

    private static class Bytes extends AbstractDeserializationSchema<byte[]> implements SerializationSchema<byte[]> {
        @Override
        public byte[] deserialize(byte[] value) {
            return value;
        }

        @Override
        public byte[] serialize(byte[] value) {
            return value;
        }
    }
}
