package billing;

import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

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
