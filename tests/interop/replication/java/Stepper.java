// A producer that writes to partition 0, one step for each input line.
//
//   Stepper BOOTSTRAP TOPIC [KEY=VALUE]...
//
//   send VALUE   sends a record in a batch of its own
//   leader ID    waits until the producer knows that this broker leads
//   pid          prints the process id
//   results      prints each record's offset or error

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.StringJoiner;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

public final class Stepper {
    private static final int STEP_MS = 200; // far above linger.ms

    public static void main(String[] args) throws Exception {
        String topic = args[1];
        var config = new HashMap<String, Object>();
        config.put("bootstrap.servers", args[0]);
        for (int i = 2; i < args.length; i++) {
            String[] setting = args[i].split("=", 2);
            config.put(setting[0], setting[1]);
        }
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        var sent = new ArrayList<Future<RecordMetadata>>();
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            var output = new StringJoiner(" ");
            switch (words[0]) {
                case "send" -> {
                    sent.add(producer.send(new ProducerRecord<>(topic, 0, null, words[1])));
                    Thread.sleep(STEP_MS);
                }
                case "leader" -> awaitLeader(producer, topic, Integer.parseInt(words[1]));
                case "pid" -> output.add(Long.toString(ProcessHandle.current().pid()));
                case "results" -> {
                    for (var each : sent) {
                        try {
                            output.add(Long.toString(each.get().offset()));
                        } catch (ExecutionException e) {
                            output.add(e.getCause().getClass().getSimpleName());
                        }
                    }
                }
                default -> throw new IllegalArgumentException(line);
            }
            System.out.println(output);
        }
        producer.close(Duration.ZERO);
    }

    private static void awaitLeader(KafkaProducer<String, String> producer, String topic, int id)
            throws InterruptedException {
        // A record for a missing partition makes the producer refresh its metadata again and again.
        var refresher = new Thread(() -> producer.send(new ProducerRecord<>(topic, 1, null, "")));
        refresher.setDaemon(true);
        refresher.start();
        while (refresher.isAlive()) {
            var leader = producer.partitionsFor(topic).get(0).leader();
            if (leader != null && leader.id() == id) {
                return;
            }
            Thread.sleep(STEP_MS);
        }
        throw new IllegalStateException("broker " + id + " does not become the leader");
    }
}
