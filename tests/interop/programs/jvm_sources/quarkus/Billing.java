package billing;

import io.smallrye.reactive.messaging.annotations.Blocking;
import io.smallrye.reactive.messaging.kafka.Record;
import jakarta.enterprise.context.ApplicationScoped;
import org.eclipse.microprofile.reactive.messaging.Incoming;
import org.eclipse.microprofile.reactive.messaging.Outgoing;

/** Writes an invoice for each order. An order is acknowledged once Kafka has its invoice. */
@ApplicationScoped
public class Billing {
    public record Order(String id, int cents) {}

    @Incoming("orders")
    @Outgoing("invoices")
    @Blocking
    public Record<String, String> bill(Record<String, Order> record) {
        Order order = record.value();
        if (order == null) {
            return null;
        }
        return Record.of(record.key(), "invoice for " + order.id() + ": " + order.cents());
    }
}
