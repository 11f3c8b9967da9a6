package io.kbroker;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.DayOfWeek;
import java.time.LocalDate;
import java.time.ZonedDateTime;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(120)
class SchemasTest {
    private record Order(long id) {}

    private record Sale(BigDecimal price, LocalDate day, DayOfWeek weekday, List<Order> orders) {}

    @Test
    void objectsAndTextGetTheSchemaOfTheirTopic(@TempDir Path folder) throws IOException {
        Files.writeString(folder.resolve("ids.avsc"), "{\"type\": \"map\", \"values\": \"long\"}");
        Path seed = Files.writeString(folder.resolve("s.jsonl"), "{\"subject\": \"t-value\", \"file\": \"ids.avsc\"}");
        try (var kafka = KBroker.builder().seed(seed.toString()).registry(true).start()) {
            kafka.produce("t", NewRecord.of(new Order(7)), NewRecord.of(Map.of("id", 7)), NewRecord.of("{\"id\": 7}"));
            var decoded = kafka.records("t", options -> options.decode(true)).stream().map(StoredRecord::decodedValue);
            assertEquals(List.of(Map.of("id", 7L), Map.of("id", 7L), Map.of("id", 7L)), decoded.toList());
            assertSays("raw", assertThrows(InvalidArgumentException.class, () -> kafka.produce("t", "bad")));
            kafka.produce("t", NewRecord.of("bad").raw(true));
            assertEquals("bad", kafka.records("t").getLast().valueAsString());

            var day = LocalDate.of(2024, 5, 31);
            var sale = new Sale(new BigDecimal("12.50"), day, day.getDayOfWeek(), List.of(new Order(1)));
            kafka.produce("plain", NewRecord.of(sale).key(List.of(1)));
            var found = kafka.records("plain").getFirst();
            assertEquals("[1]", found.keyAsString());
            assertEquals("{\"price\":12.50,\"day\":\"2024-05-31\",\"weekday\":\"FRIDAY\",\"orders\":[{\"id\":1}]}",
                    found.valueAsString());
        }
    }

    @Test
    void aZonedTimeIsWrittenWithItsOffsetAlone() {
        var time = ZonedDateTime.parse("2024-05-31T13:45+02:00[Europe/Paris]");
        assertEquals("[\"2024-05-31T13:45+02:00\"]", Json.text(List.of(time)));
    }

    @Test
    void jsonIsWrittenAndReadWithASchema(@TempDir Path folder) throws IOException {
        Files.writeString(folder.resolve("ids.avsc"), "{\"type\": \"map\", \"values\": \"long\"}");
        Path seed = Files.writeString(folder.resolve("seed.jsonl"), "{\"subject\": \"ids\", \"file\": \"ids.avsc\"}");
        try (var kafka = KBroker.builder().seed(seed.toString()).registry(true).start()) {
            kafka.produce("orders", NewRecord.of("{\"id\": 7}").valueSubject("ids"));
            var wrong = List.of(NewRecord.of("{\"id\": true}"));
            assertSays("the field id must be a whole number", assertThrows(InvalidArgumentException.class,
                    () -> kafka.produce("orders", wrong, options -> options.valueSubject("ids"))));

            var records = kafka.records("orders", options -> options.decode(true));
            assertEquals(List.of(Map.of("id", 7L)), records.stream().map(StoredRecord::decodedValue).toList());
        }
    }
}
