package billing;

import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.kafka.listener.DeadLetterPublishingRecoverer;
import org.springframework.kafka.listener.DefaultErrorHandler;

/** Writes an invoice for each order. The container commits once the listener has returned. */
@SpringBootApplication(proxyBeanMethods = false)
public class Billing {
    public record Order(String id, int cents) {}

    private final KafkaTemplate<String, String> template;
    private final boolean waitsForSend;

    Billing(KafkaTemplate<String, String> template, @Value("${billing.waits-for-send}") boolean waitsForSend) {
        this.template = template;
        this.waitsForSend = waitsForSend;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Billing.class, arguments);
    }

    /** The dead letter of an unreadable record has its bytes, so it needs a serializer of its own. */
    @Bean
    @ConditionalOnProperty("billing.dead-letter-serializer")
    static DefaultErrorHandler errorHandler(
            ProducerFactory<?, ?> producers, @Value("${billing.dead-letter-serializer}") String serializer) {
        var deadLetters = new KafkaTemplate<>(producers, Map.of("value.serializer", serializer));
        return new DefaultErrorHandler(new DeadLetterPublishingRecoverer(deadLetters));
    }

    @KafkaListener(topics = "orders", groupId = "billing")
    void bill(ConsumerRecord<String, Order> record) {
        Order order = record.value();
        if (order == null) {
            return;
        }
        var sent = template.send("invoices", record.key(), "invoice for " + order.id() + ": " + order.cents());
        if (waitsForSend) {
            sent.join();
        }
    }
}
