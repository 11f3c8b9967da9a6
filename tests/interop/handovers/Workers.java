import java.lang.reflect.Field;
import java.time.Duration;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;

import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.internals.ShareCompletedFetch;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TransactionAbortableException;
import org.apache.kafka.common.message.ShareFetchResponseData;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

/**
 * A transactional producer of numbers to the topic "in", and four groups that read them.
 *
 * <p>Arguments: BOOTSTRAP PARTITIONS STATE_DIRECTORY. The groups "classic", "consumer" and "streams"
 * copy the numbers exactly once, each to the topic of its name. The group "share" accepts them. Each
 * group has slow members. When standard input ends, the producer finishes and no member is slow.
 *
 * <p>Prints a line for each event: "committed N" and "aborted N" of the producer, "copied GROUP",
 * "delivered N", "accepted N" and "repeated N" of the share group, and "finished". An unexpected
 * error ends it.
 */
public final class Workers {
    static final int RECORDS_A_TRANSACTION = 24;
    static final int SHARE_MEMBERS = 8;
    static final int SLOW_MS_MAX = 4000;
    static final Duration POLL = Duration.ofMillis(500);
    static final StringSerializer WRITER = new StringSerializer();
    static final StringDeserializer READER = new StringDeserializer();

    static final Set<Position> accepted = ConcurrentHashMap.newKeySet();
    static String bootstrap;
    static volatile boolean isFinishing;

    public static void main(String[] arguments) throws Exception {
        bootstrap = arguments[0];
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        for (boolean isSlow : List.of(false, true)) {
            for (String group : List.of("classic", "consumer")) {
                new Thread(() -> {
                    while (true) copy(group, isSlow);
                }).start();
            }
            stream(arguments[2] + "/" + isSlow, isSlow);
        }
        for (int member = 0; member < SHARE_MEMBERS; member++) {
            boolean isSlow = member < 2;
            new Thread(() -> accept(isSlow)).start();
        }
        new Thread(() -> produce(Integer.parseInt(arguments[1]))).start();
        System.in.readAllBytes();
        isFinishing = true;
    }

    static void produce(int partitions) {
        // A batch for each record, so that many share consumers get records of a partition at once.
        var settings = config("transactional.id=in", "max.block.ms=120000", "batch.size=0");
        try (var producer = new KafkaProducer<>(settings, WRITER, WRITER)) {
            producer.initTransactions();
            for (int first = 0; !isFinishing; first += RECORDS_A_TRANSACTION) {
                int end = first + RECORDS_A_TRANSACTION;
                boolean commits = !oneIn(5);
                producer.beginTransaction();
                try {
                    for (int number = first; number < end; number++) {
                        int partition = number % partitions;
                        producer.send(new ProducerRecord<>("in", partition, "" + partition, "" + number));
                    }
                    producer.flush();
                    if (commits) producer.commitTransaction();
                } catch (KafkaException error) {
                    requireAbortable(error);
                    commits = false;
                }
                if (!commits) producer.abortTransaction();
                for (int number = first; number < end; number++) {
                    System.out.println((commits ? "committed " : "aborted ") + number);
                }
                sleep(200);
            }
        }
        System.out.println("finished");
    }

    /** Copies until a transaction fails. A slow member also leaves now and then, with one open. */
    static void copy(String group, boolean isSlow) {
        var reading = config(
            "group.id=" + group, "group.protocol=" + group, "isolation.level=read_committed",
            "enable.auto.commit=false", "auto.offset.reset=earliest");
        var writing = config("transactional.id=" + group + "-" + isSlow, "max.block.ms=120000");
        try (var consumer = new KafkaConsumer<>(reading, READER, READER);
                var producer = new KafkaProducer<>(writing, WRITER, WRITER)) {
            producer.initTransactions();
            consumer.subscribe(List.of("in"));
            while (true) {
                var records = consumer.poll(POLL);
                if (records.isEmpty()) continue;
                producer.beginTransaction();
                for (var record : records) {
                    producer.send(new ProducerRecord<>(group, record.partition(), record.key(), record.value()));
                }
                producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                if (isSlow && !isFinishing) {
                    dawdle();
                    if (oneIn(8)) return;
                }
                producer.commitTransaction();
                System.out.println("copied " + group);
            }
        } catch (KafkaException error) {
            requireAbortable(error);
        }
    }

    static void stream(String directory, boolean isSlow) {
        var builder = new StreamsBuilder();
        builder.stream("in").peek((key, value) -> {
            if (isSlow && oneIn(200)) dawdle();
            System.out.println("copied streams");
        }).to("streams");
        String text = Serdes.StringSerde.class.getName();
        var streams = new KafkaStreams(builder.build(), config(
            "application.id=streams", "group.protocol=streams", "state.dir=" + directory,
            "processing.guarantee=exactly_once_v2", "commit.interval.ms=500",
            "default.key.serde=" + text, "default.value.serde=" + text));
        streams.setUncaughtExceptionHandler(error -> {
            fail(error);
            return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
        });
        streams.start();
    }

    /**
     * Accepts records. One is "repeated" if it is fetched after its acceptance and is accepted again.
     *
     * <p>Neither proves a fault alone: a deposed leader can still hand out the record, and brokers confirm
     * the late acknowledgement of an earlier fetch if it is below the start offset.
     */
    static void accept(boolean isSlow) {
        var settings = config("group.id=share", "max.poll.records=2");
        try (var consumer = new KafkaShareConsumer<>(settings, READER, READER)) {
            var fetches = new Fetches(consumer);
            consumer.subscribe(List.of("in"));
            while (true) {
                var records = consumer.poll(POLL);
                if (records.isEmpty()) continue;
                Set<Position> repeated = new HashSet<>();
                for (var record : records) {
                    System.out.println("delivered " + record.value());
                    if (fetches.wasAccepted(Position.of(record))) repeated.add(Position.of(record));
                }
                if (isSlow) dawdle();
                consumer.commitSync().forEach((partition, error) -> {
                    if (error.isPresent()) return;
                    for (var record : records.records(partition.topicPartition())) {
                        var position = Position.of(record);
                        accepted.add(position);
                        System.out.println((repeated.contains(position) ? "repeated " : "accepted ") + record.value());
                    }
                });
            }
        }
    }

    record Position(int partition, long offset) {
        static Position of(ConsumerRecord<?, ?> record) {
            return new Position(record.partition(), record.offset());
        }
    }

    /**
     * Notes which records had been accepted already when a share consumer fetched them.
     *
     * <p>A record can wait in a slow member's buffer for seconds before a poll returns it, and the public API
     * does not say when it arrived. So this replaces the queue of that buffer.
     */
    static final class Fetches extends ConcurrentLinkedQueue<ShareCompletedFetch> {
        private final Map<Position, Boolean> wasAccepted = new ConcurrentHashMap<>();

        Fetches(KafkaShareConsumer<?, ?> consumer) {
            Object buffer = read(read(consumer, "delegate"), "fetchBuffer");
            try {
                field(buffer, "completedFetches").set(buffer, this);
            } catch (ReflectiveOperationException error) {
                throw new IllegalStateException(error);
            }
        }

        @Override
        public boolean addAll(Collection<? extends ShareCompletedFetch> fetches) {
            for (var fetch : fetches) {
                var response = (ShareFetchResponseData.PartitionData) read(fetch, "partitionData");
                for (var range : response.acquiredRecords()) {
                    for (long offset = range.firstOffset(); offset <= range.lastOffset(); offset++) {
                        var position = new Position(response.partitionIndex(), offset);
                        wasAccepted.put(position, accepted.contains(position));
                    }
                }
            }
            return super.addAll(fetches);
        }

        boolean wasAccepted(Position position) {
            return Objects.requireNonNull(wasAccepted.get(position), "a record has bypassed the queue");
        }

        private static Object read(Object owner, String name) {
            try {
                return field(owner, name).get(owner);
            } catch (ReflectiveOperationException error) {
                throw new IllegalStateException(error);
            }
        }

        private static Field field(Object owner, String name) throws NoSuchFieldException {
            Field field = owner.getClass().getDeclaredField(name);
            field.setAccessible(true);
            return field;
        }
    }

    /** Throws the error again, unless it only fails the open transaction. */
    static void requireAbortable(KafkaException error) {
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof CommitFailedException || cause instanceof TransactionAbortableException) return;
        }
        throw error;
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static Properties config(String... settings) {
        Properties config = new Properties();
        config.put("bootstrap.servers", bootstrap);
        for (String setting : settings) {
            String[] pair = setting.split("=", 2);
            config.put(pair[0], pair[1]);
        }
        return config;
    }

    static void dawdle() {
        if (!isFinishing) sleep(ThreadLocalRandom.current().nextInt(SLOW_MS_MAX));
    }

    static void sleep(int ms) {
        LockSupport.parkNanos(ms * 1_000_000L);
    }

    static boolean oneIn(int count) {
        return ThreadLocalRandom.current().nextInt(count) == 0;
    }
}
