package billing;

import io.smallrye.reactive.messaging.annotations.Blocking;
import io.smallrye.reactive.messaging.kafka.Record;
import jakarta.enterprise.context.ApplicationScoped;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import org.eclipse.microprofile.faulttolerance.Retry;
import org.eclipse.microprofile.reactive.messaging.Incoming;
import org.eclipse.microprofile.reactive.messaging.Outgoing;

/** Writes an invoice for each order. An order is acknowledged once Kafka has its invoice. */
@ApplicationScoped
public class Billing {
    public record Order(String id, int cents) {}

    private static final String MAILER_URL = System.getenv("MAILER_URL");

    private final HttpClient http =
        MAILER_URL == null ? null : HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    @Incoming("orders")
    @Outgoing("invoices")
    @Blocking
    @Retry
    public Record<String, String> bill(Record<String, Order> record) throws IOException, InterruptedException {
        Order order = record.value();
        if (order == null) {
            return null;
        }
        String invoice = "invoice for " + order.id() + ": " + order.cents();
        if (http != null) {
            var request = HttpRequest.newBuilder(URI.create(MAILER_URL)).POST(BodyPublishers.ofString(invoice));
            http.send(request.build(), BodyHandlers.discarding());
        }
        return Record.of(record.key(), invoice);
    }
}
