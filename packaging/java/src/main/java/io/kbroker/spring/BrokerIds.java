package io.kbroker.spring;

import io.kbroker.KBroker;
import io.kbroker.KBrokerException;
import io.kbroker.Node;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;

/** Tells a failed test that Spring's brokers have other ids, if a client has assigned replicas to broker 0. */
final class BrokerIds {
    private BrokerIds() {}

    /** Adds the hint to a failure as a suppressed exception, unless it has one. */
    static void explain(KBroker kafka, Throwable failure) {
        if (Arrays.stream(failure.getSuppressed()).noneMatch(Hint.class::isInstance)) {
            hint(kafka).ifPresent(text -> failure.addSuppressed(new Hint(text)));
        }
    }

    /** Asks the broker, because Spring's KafkaAdmin only logs the error, and the test then fails in another way. */
    static Optional<String> hint(KBroker kafka) {
        List<Integer> ids = kafka.nodes().stream().map(Node::id).toList();
        if (ids.contains(0) || !hasRefusedBrokerZero(kafka)) {
            return Optional.empty();
        }
        String springs = IntStream.range(0, ids.size()).boxed().toList().toString().replace('[', '{').replace(']', '}');
        return Optional.of("A client has assigned replicas to broker 0, which does not exist. The ids of"
                + " @EmbeddedKafka begin at 0, but those of this broker are " + ids + ". To get Spring's, add"
                + " nodeIds = " + springs + " to @EmbeddedKBroker.");
    }

    private static boolean hasRefusedBrokerZero(KBroker kafka) {
        try {
            return kafka.requests(options -> options.failed(true)).stream()
                    .filter(request -> request.errors().contains("INVALID_REPLICA_ASSIGNMENT"))
                    .anyMatch(request -> listsZero(request.body()));
        } catch (KBrokerException stopped) {
            return false; // a hint must not replace the test's failure, and the report says why a broker is gone
        }
    }

    /** In a request that assigns replicas, every list of numbers is one of brokers. */
    private static boolean listsZero(Object json) {
        if (json instanceof Map<?, ?> fields) {
            return fields.values().stream().anyMatch(BrokerIds::listsZero);
        }
        return json instanceof List<?> items && (items.contains(0L) || items.stream().anyMatch(BrokerIds::listsZero));
    }

    private static final class Hint extends Exception {
        private static final long serialVersionUID = 1;

        Hint(String text) {
            super(text, null, false, false);
        }
    }
}
