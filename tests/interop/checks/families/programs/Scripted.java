// The Java client, driven by the commands that ../libraries.py describes.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.RangeAssignor;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.Cluster;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public final class Scripted {
    private static final Map<String, String> PRODUCER_KEYS = Map.of(
        "bootstrap", "bootstrap.servers", "client_id", "client.id", "acks", "acks",
        "idempotent", "enable.idempotence", "transactional_id", "transactional.id");
    private static final Map<String, String> CONSUMER_KEYS = Map.of(
        "bootstrap", "bootstrap.servers", "client_id", "client.id", "group", "group.id",
        "start", "auto.offset.reset", "isolation", "isolation.level",
        "patience_ms", "max.poll.interval.ms");

    private static final Map<Integer, KafkaProducer<String, String>> producers = new ConcurrentHashMap<>();
    private static final Map<Integer, KafkaConsumer<String, String>> consumers = new ConcurrentHashMap<>();
    private static final Map<Integer, List<String>> failures = new ConcurrentHashMap<>();

    public static final class Forgetful extends RangeAssignor {
        @Override
        public GroupAssignment assign(Cluster cluster, GroupSubscription group) {
            var assignment = super.assign(cluster, group);
            assignment.groupAssignment().values().forEach(each -> each.partitions().remove(0));
            return assignment;
        }
    }

    public static void main(String[] args) throws Exception {
        var json = new ObjectMapper();
        var threads = Executors.newCachedThreadPool();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            var command = json.readTree(line);
            threads.execute(() -> {
                var response = json.createObjectNode().put("id", command.get("id").asInt());
                try {
                    response.putPOJO("result", run(command));
                } catch (KafkaException | IllegalStateException e) {
                    response.put("error", e.toString());
                } catch (Throwable e) {
                    response.put("crash", e.toString());
                }
                System.out.println(response);
            });
        }
        System.exit(0);
    }

    private static Object run(JsonNode command) {
        int id = command.get("id").asInt();
        var producer = producers.get(id);
        var consumer = consumers.get(id);
        var partition = new TopicPartition(command.path("topic").asText(), command.path("partition").asInt());
        long offset = command.path("offset").asLong();
        var offsets = Map.of(partition, new OffsetAndMetadata(offset));
        switch (command.get("do").asText()) {
            case "producer" -> openProducer(id, command);
            case "consumer" -> openConsumer(id, command);
            case "send" -> send(producer, command, failures.get(id));
            case "flush" -> {
                producer.flush();
                var failed = new ArrayList<>(failures.get(id));
                failures.get(id).clear();
                return failed;
            }
            case "begin" -> producer.beginTransaction();
            case "send_offset" -> producer.sendOffsetsToTransaction(
                offsets, consumers.get(command.get("consumer").asInt()).groupMetadata());
            case "commit_transaction" -> producer.commitTransaction();
            case "abort_transaction" -> producer.abortTransaction();
            case "poll" -> {
                for (var each : consumer.poll(Duration.ofMillis(command.path("wait_ms").asInt(50)))) {
                    return List.of(each.partition(), each.offset(), each.value());
                }
            }
            case "commit" -> consumer.commitSync(offsets);
            case "seek" -> consumer.seek(partition, offset);
            case "pause" -> consumer.pause(List.of(partition));
            case "resume" -> consumer.resume(List.of(partition));
            case "close" -> {
                if (producer != null) {
                    producers.remove(id).close();
                } else {
                    consumers.remove(id).close();
                }
            }
            default -> throw new IllegalArgumentException(command.toString());
        }
        return null;
    }

    private static Map<String, Object> config(JsonNode command, Map<String, String> keys) {
        var config = new HashMap<String, Object>();
        keys.forEach((option, key) -> {
            if (command.has(option)) {
                config.put(key, command.get(option).asText());
            }
        });
        return config;
    }

    private static void openProducer(int id, JsonNode command) {
        var producer = new KafkaProducer<>(
            config(command, PRODUCER_KEYS), new StringSerializer(), new StringSerializer());
        producers.put(id, producer);
        failures.put(id, new CopyOnWriteArrayList<>());
        if (command.has("transactional_id")) {
            producer.initTransactions();
        }
    }

    private static void openConsumer(int id, JsonNode command) {
        var config = config(command, CONSUMER_KEYS);
        config.putAll(Map.of("enable.auto.commit", command.path("auto_commit").asBoolean(), "max.poll.records", 1));
        if (!command.path("untuned").asBoolean()) {
            config.putAll(Map.of("heartbeat.interval.ms", 100, "fetch.max.wait.ms", 100));
        }
        if (command.path("forgetful").asBoolean()) {
            config.put("partition.assignment.strategy", Forgetful.class.getName());
        }
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumers.put(id, consumer);
        var topic = command.get("topic").asText();
        if (command.has("assign")) {
            var indexes = IntStream.range(0, command.get("assign").asInt());
            consumer.assign(indexes.mapToObj(index -> new TopicPartition(topic, index)).toList());
        } else {
            consumer.subscribe(List.of(topic));
        }
    }

    private static void send(KafkaProducer<String, String> producer, JsonNode command, List<String> failed) {
        Integer partition = command.has("partition") ? command.get("partition").asInt() : null;
        var record = new ProducerRecord<>(command.get("topic").asText(), partition,
            command.path("key").textValue(), command.get("value").asText());
        producer.send(record, (stored, error) -> {
            if (error != null) {
                failed.add(error.toString());
            }
        });
    }
}
