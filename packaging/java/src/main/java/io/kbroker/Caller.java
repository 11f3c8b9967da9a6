package io.kbroker;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** The hand-written part of {@link Operations}. */
abstract class Caller {
    /** The waits on which {@code await} has not been called, each with the place where it was built. */
    final Map<Wait<?>, IllegalStateException> unusedWaits = new ConcurrentHashMap<>();

    /** Carries out an operation, and returns the fields of its result. */
    abstract Map<?, ?> call(String operation, Arguments<?> arguments);
}
