package io.kbroker;

import java.time.ZonedDateTime;
import java.time.temporal.TemporalAccessor;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;

/** Reads and writes the JSON of the host protocol, so that the library needs no dependency. */
final class Json {
    private final String text;
    private int position;

    private Json(String text) {
        this.text = text;
    }

    /** Parses into unmodifiable maps and lists, String, Long, Double, Boolean and null. */
    static Object parse(String text) {
        var parser = new Json(text);
        Object value = parser.value();
        parser.skipSpace();
        if (parser.position < text.length()) {
            throw parser.malformed();
        }
        return value;
    }

    /** Returns one line of ASCII. Bytes become {@code {"base64": ...}}. */
    static String write(Object value) {
        var out = new StringBuilder();
        write(value, out);
        return out.toString();
    }

    /** Returns the JSON of a record's key or value, or null for null. */
    static String text(Object value) {
        return value == null ? null : write(value);
    }

    private static void write(Object value, StringBuilder out) {
        if (value instanceof Enum<?> constant) {
            quote(constant.name(), out);
        } else if (value instanceof ZonedDateTime time) {
            write(time.toOffsetDateTime(), out); // ISO 8601 has no names of zones
        } else if (value instanceof String || value instanceof UUID || value instanceof TemporalAccessor) {
            quote(value.toString(), out);
        } else if (value instanceof Record record) {
            write(components(record), out);
        } else if (value instanceof byte[] bytes) {
            out.append("{\"base64\":\"").append(Base64.getEncoder().encodeToString(bytes)).append("\"}");
        } else if (value instanceof Map<?, ?> map) {
            String separator = "";
            out.append('{');
            for (var entry : map.entrySet()) {
                quote(String.valueOf(entry.getKey()), out.append(separator));
                write(entry.getValue(), out.append(':'));
                separator = ",";
            }
            out.append('}');
        } else if (value instanceof Iterable<?> items) {
            String separator = "";
            out.append('[');
            for (Object item : items) {
                write(item, out.append(separator));
                separator = ",";
            }
            out.append(']');
        } else if (value instanceof Number number && !Double.isFinite(number.doubleValue())) {
            throw new InvalidArgumentException(number + " is not a finite number.");
        } else if (value == null || value instanceof Number || value instanceof Boolean) {
            out.append(value);
        } else {
            throw new InvalidArgumentException("A " + value.getClass().getName() + " cannot be sent as JSON.");
        }
    }

    private static Map<String, Object> components(Record record) {
        var fields = new LinkedHashMap<String, Object>();
        for (var each : record.getClass().getRecordComponents()) {
            var accessor = each.getAccessor();
            accessor.trySetAccessible(); // a test's records are rarely public
            try {
                fields.put(each.getName(), accessor.invoke(record));
            } catch (ReflectiveOperationException error) {
                var refusal = new InvalidArgumentException("Cannot call " + accessor + ". Use a Map.");
                refusal.initCause(error);
                throw refusal;
            }
        }
        return fields;
    }

    private static void quote(String string, StringBuilder out) {
        out.append('"');
        for (int i = 0; i < string.length(); i++) {
            char c = string.charAt(i);
            if (c == '"' || c == '\\') {
                out.append('\\').append(c);
            } else if (c < ' ' || c > '~') {
                out.append("\\u").append(Integer.toHexString(0x10000 | c), 1, 5);
            } else {
                out.append(c);
            }
        }
        out.append('"');
    }

    private Object value() {
        if (takes("{")) {
            return object();
        }
        if (takes("[")) {
            return array();
        }
        return takes("\"") ? string() : word();
    }

    private Map<String, Object> object() {
        var fields = new LinkedHashMap<String, Object>();
        if (!takes("}")) {
            do {
                expect("\"");
                String name = string();
                expect(":");
                fields.put(name, value());
            } while (takes(","));
            expect("}");
        }
        return Collections.unmodifiableMap(fields);
    }

    private List<Object> array() {
        var items = new ArrayList<>();
        if (!takes("]")) {
            do {
                items.add(value());
            } while (takes(","));
            expect("]");
        }
        return Collections.unmodifiableList(items);
    }

    private String string() {
        var out = new StringBuilder();
        for (char c = next(); c != '"'; c = next()) {
            out.append(c == '\\' ? escaped() : c);
        }
        return out.toString();
    }

    private char escaped() {
        char c = next();
        if (c == 'u') {
            return (char) Integer.parseInt(new String(new char[] {next(), next(), next(), next()}), 16);
        }
        int index = "\"\\/bfnrt".indexOf(c);
        if (index < 0) {
            throw malformed();
        }
        return "\"\\/\b\f\n\r\t".charAt(index);
    }

    private Object word() {
        int start = position;
        while (position < text.length() && ",]} \t\r\n".indexOf(text.charAt(position)) < 0) {
            position++;
        }
        String word = text.substring(start, position);
        return switch (word) {
            case "null" -> null;
            case "true" -> Boolean.TRUE;
            case "false" -> Boolean.FALSE;
            default -> number(word);
        };
    }

    private static Number number(String word) {
        if (word.chars().allMatch(c -> c == '-' || Character.isDigit(c))) {
            return Long.valueOf(word);
        }
        return Double.valueOf(word);
    }

    private char next() {
        if (position == text.length()) {
            throw malformed();
        }
        return text.charAt(position++);
    }

    private void skipSpace() {
        while (position < text.length() && text.charAt(position) <= ' ') {
            position++;
        }
    }

    private boolean takes(String token) {
        skipSpace();
        boolean isNext = text.startsWith(token, position);
        if (isNext) {
            position += token.length();
        }
        return isNext;
    }

    private void expect(String token) {
        if (!takes(token)) {
            throw malformed();
        }
    }

    private IllegalArgumentException malformed() {
        return new IllegalArgumentException("Malformed JSON at character " + position);
    }
}
