// The producer in Java. ../__init__.py describes its input.

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public final class Produce {
    public static void main(String[] args) throws Exception {
        for (Scanner runs = new Scanner(System.in); runs.hasNextLine(); ) {
            String[] words = runs.nextLine().split("\t");
            Map<String, Object> config =
                Map.of("bootstrap.servers", words[0], "compression.type", words[2], "linger.ms", 50);
            var sent = new ArrayList<Future<?>>();
            try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
                for (String value : Files.readAllLines(Path.of(words[3]))) {
                    sent.add(producer.send(new ProducerRecord<>(words[1], value)));
                }
            }
            for (Future<?> each : sent) {
                each.get();
            }
            System.out.println("done");
        }
    }
}
