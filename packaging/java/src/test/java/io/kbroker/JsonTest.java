package io.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.util.Arrays;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class JsonTest {
    @Test
    void everyKindOfValueSurvivesARoundTrip() {
        var value = Map.of(
                "\"\\\n\u0000é😀", Arrays.asList(null, true, false, Long.MIN_VALUE, 1.5e-9, Map.of(), List.of()));
        assertEquals(value, Json.parse(Json.write(value)));
    }

    @Test
    void shortEscapesAndSpacesAreRead() {
        assertEquals(List.of("/\b\f\n\r\t", 1e21), Json.parse(" [ \"\\/\\b\\f\\n\\r\\t\" , 1e+21 ] "));
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "{", "[1", "\"a", "\"\\x\"", "{\"a\" 1}", "1 2", "usage"})
    void malformedTextIsRefused(String text) {
        assertThrows(IllegalArgumentException.class, () -> Json.parse(text));
    }

    @Test
    void valuesWithoutAJsonFormAreRefused() {
        assertThrows(InvalidArgumentException.class, () -> Json.write(Double.NaN));
        assertThrows(InvalidArgumentException.class, () -> Json.write(new Object()));
    }
}
