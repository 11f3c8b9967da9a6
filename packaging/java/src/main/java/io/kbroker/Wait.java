package io.kbroker;

import java.util.Map;

/**
 * The conditions of a wait. Without {@code await} a test would pass unchecked, so the broker's close then fails.
 *
 * @param <T> the subclass, which the setters return
 */
abstract class Wait<T extends Wait<T>> extends Arguments<T> {
    private final Caller kafka;
    private final String operation;
    final Thread builder = Thread.currentThread();

    Wait(Caller kafka, String operation) {
        this.kafka = kafka;
        this.operation = operation;
        kafka.unusedWaits.put(this, new IllegalStateException("This wait has never run. End its chain with .await()."));
    }

    final Map<?, ?> run() {
        kafka.unusedWaits.remove(this);
        return kafka.call(operation, this);
    }
}
