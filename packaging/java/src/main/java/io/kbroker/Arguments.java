package io.kbroker;

import java.time.Duration;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.function.Consumer;

/**
 * The arguments of a request, which its setters collect. Maps are merged, and null means the default.
 *
 * @param <T> the subclass, which the setters return
 */
abstract class Arguments<T extends Arguments<T>> {
    final Map<String, Object> values = new LinkedHashMap<>();

    @SuppressWarnings("unchecked")
    final T set(String name, Object value) {
        if (values.get(name) instanceof Map<?, ?> earlier && value instanceof Map<?, ?> later) {
            var merged = new LinkedHashMap<Object, Object>(earlier);
            merged.putAll(later);
            values.put(name, plain(merged));
        } else {
            values.put(name, plain(value));
        }
        return (T) this;
    }

    @SuppressWarnings("unchecked")
    final T with(Consumer<T> options) {
        options.accept((T) this);
        return (T) this;
    }

    /** Returns a copy that JSON can express, with durations as seconds. */
    static Object plain(Object value) {
        if (value instanceof Duration duration) {
            return duration.getSeconds() + duration.getNano() / 1e9;
        }
        if (value instanceof Arguments<?> arguments) {
            return plain(arguments.values);
        }
        if (value instanceof Collection<?> items) {
            return items.stream().map(Arguments::plain).toList();
        }
        if (value instanceof Map<?, ?> map) {
            var copy = new LinkedHashMap<Object, Object>();
            map.forEach((key, each) -> copy.put(key, plain(each)));
            return copy;
        }
        return value instanceof Rule rule ? rule.id() : value;
    }

    /** The arguments of an operation that has no optional ones. */
    static final class Required extends Arguments<Required> {}
}
