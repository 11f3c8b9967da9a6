package io.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.util.Base64;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/** An immutable view of a JSON object that an operation has returned. The static methods convert its values. */
public abstract class Result {
    final Map<?, ?> fields;

    Result(Object fields) {
        this.fields = (Map<?, ?>) fields;
    }

    /** Gives names to the items of an array. */
    Result(Object items, String... names) {
        var named = new LinkedHashMap<String, Object>();
        for (int i = 0; i < names.length; i++) {
            named.put(names[i], ((List<?>) items).get(i));
        }
        this.fields = named;
    }

    @Override
    public final boolean equals(Object other) {
        return other instanceof Result result && getClass() == other.getClass() && fields.equals(result.fields);
    }

    @Override
    public final int hashCode() {
        return fields.hashCode();
    }

    @Override
    public final String toString() {
        return getClass().getSimpleName() + fields;
    }

    static String string(Object value) {
        return (String) value;
    }

    static Boolean bool(Object value) {
        return (Boolean) value;
    }

    static Integer int32(Object value) {
        return value == null ? null : Math.toIntExact((Long) value);
    }

    static Long int64(Object value) {
        return (Long) value;
    }

    static Double number(Object value) {
        return value == null ? null : ((Number) value).doubleValue();
    }

    static Duration duration(Object value) {
        if (value == null) {
            return null;
        }
        double seconds = number(value);
        return Duration.ofSeconds((long) seconds, Math.round(seconds % 1 * 1e6) * 1000);
    }

    static byte[] bytes(Object value) {
        if (value instanceof Map<?, ?> encoded) {
            return Base64.getDecoder().decode((String) encoded.get("base64"));
        }
        return value == null ? null : ((String) value).getBytes(UTF_8);
    }

    static String text(Object value) {
        return value instanceof Map ? new String(bytes(value), UTF_8) : (String) value;
    }

    static Object any(Object value) {
        return value;
    }

    static <T> T optional(Object value, Function<Object, T> convert) {
        return value == null ? null : convert.apply(value);
    }

    static <T> List<T> list(Object value, Function<Object, T> convert) {
        return value == null ? List.of() : ((List<?>) value).stream().map(convert).toList();
    }

    static <T> Map<String, T> map(Object value, Function<Object, T> convert) {
        var converted = new LinkedHashMap<String, T>();
        if (value != null) {
            ((Map<?, ?>) value).forEach((key, each) -> converted.put((String) key, convert.apply(each)));
        }
        return Collections.unmodifiableMap(converted);
    }
}
