package billing;

import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/** Stores and writes an invoice for each order, at least once. The container commits afterwards. */
@SpringBootApplication(proxyBeanMethods = false)
public class Billing {
    private static final Pattern ORDER = Pattern.compile("\\{\"id\": \"(\\w+)\", \"cents\": (\\d+)}");
    private static final String INSERT = "insert into invoices values (?, ?) on conflict (id) do nothing";

    private final KafkaTemplate<String, String> template;
    private final JdbcTemplate database;

    Billing(KafkaTemplate<String, String> template, JdbcTemplate database) {
        this.template = template;
        this.database = database;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Billing.class, arguments);
    }

    /** Retries until the database is back. The default handler skips a record after ten attempts. */
    @Bean
    static DefaultErrorHandler errorHandler() {
        return new DefaultErrorHandler(new FixedBackOff(200, FixedBackOff.UNLIMITED_ATTEMPTS));
    }

    // After an unexpected error in its metadata, the consumer has no partitions until it asks again.
    @KafkaListener(topics = "orders", groupId = "billing",
        properties = {"auto.offset.reset=earliest", "metadata.max.age.ms=5000"})
    void bill(ConsumerRecord<String, String> record) {
        Matcher order = ORDER.matcher(record.value() == null ? "" : record.value());
        if (order.matches()) {
            database.update(INSERT, order.group(1), Integer.parseInt(order.group(2)));
            try {
                template.send("invoices", record.key(), "invoice for " + record.value()).join();
            } catch (RuntimeException error) {
                template.getProducerFactory().reset(); // Spring keeps a producer after a fatal error
                throw error;
            }
        }
    }
}
