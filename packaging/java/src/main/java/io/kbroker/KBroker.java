package io.kbroker;

import java.time.Instant;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A running Kafka broker or cluster, with the operations that a test needs.
 *
 * <pre>{@code
 * try (KBroker kafka = KBroker.builder().topics("orders:3").start()) {
 *     kafka.produce("orders", "first", "second");
 * }
 * }</pre>
 */
public final class KBroker extends Operations implements AutoCloseable {
    private final Host host;
    private final Started started;
    private final List<Node> nodes;
    private final AtomicBoolean isClosed = new AtomicBoolean();

    private KBroker(Host host, Started started) {
        this.host = host;
        this.started = started;
        this.nodes = started.nodes().stream().map(address -> new Node(this, address)).toList();
    }

    /** Returns the options of a single, empty broker. */
    public static StartOptions builder() {
        return new StartOptions();
    }

    static KBroker launch(Map<String, Object> params) {
        Gradle.warnOnceIfNotSetUp();
        Host host = Host.shared();
        var response = host.send("start", params);
        try {
            return new KBroker(host, new Started(Host.await(response)));
        } catch (ControlException error) {
            // After an interrupt the start goes on, and nobody else could stop that broker.
            response.thenAcceptAsync(late -> {
                if (late.get("result") instanceof Map<?, ?> result) {
                    host.send("stop", Map.of("broker", result.get("broker")));
                }
            });
            throw error;
        }
    }

    /** Returns the value for {@code bootstrap.servers}. */
    public String bootstrap() {
        return started.bootstrap();
    }

    /** Returns a new map with the address and, if the broker is secure, the login of the user {@code admin}. */
    public Map<String, Object> clientProperties() {
        return clientProperties("admin");
    }

    /** Returns a new map with the address and the login of {@code admin}, {@code alice} or {@code bob}. */
    public Map<String, Object> clientProperties(String user) {
        var users = started.clientSettings();
        if (!users.containsKey(user)) {
            throw new InvalidArgumentException(
                    "There is no user " + user + ". The users are " + new TreeSet<>(users.keySet()) + ".");
        }
        return new LinkedHashMap<>(users.get(user).get("java"));
    }

    /** Returns the CA's file and the passwords of a secure broker, for clients that take no properties. */
    public Login login() {
        return required(started.login(), "secure");
    }

    /** Returns the value for {@code schema.registry.url}. */
    public String registryUrl() {
        return required(started.registryUrl(), "registry");
    }

    /** Returns all nodes, including those that are down. A single broker has one. */
    public List<Node> nodes() {
        return nodes;
    }

    /** Returns the node with this id. */
    public Node node(int id) {
        return nodes.stream()
                .filter(node -> node.id() == id)
                .findAny()
                .orElseThrow(() -> new InvalidArgumentException("There is no node " + id + ", only " + nodes + "."));
    }

    /** Writes one record for each value, as UTF-8. */
    public void produce(String topic, String... values) {
        produce(topic, Arrays.stream(values).map(NewRecord::of).toList());
    }

    /** Writes one record for each value. */
    public void produce(String topic, byte[]... values) {
        produce(topic, Arrays.stream(values).map(NewRecord::of).toList());
    }

    /** Describes the last errors, the topics, the groups and the log. Returns "" if there is nothing but topics. */
    public String report() {
        return (String) ask("report").get("text");
    }

    /** Adds {@link #report} to a test's failure as a suppressed exception, unless it has one or is a skip. */
    public void addReportTo(Throwable failure) {
        addReportTo(failure, "");
    }

    /** Adds the report as {@link #addReportTo(Throwable)} does. If the data is kept, its file is named for the test. */
    public void addReportTo(Throwable failure, String test) {
        addReportTo(failure, test, null);
    }

    /** Adds the report of a test that shares the broker. What has happened since {@code began} comes first. */
    public void addReportTo(Throwable failure, String test, Instant began) {
        if (isClosed.get() || isSkip(failure) || hasReport(failure)) {
            return;
        }
        String text;
        try {
            long beganMs = began == null ? 0 : began.toEpochMilli();
            text = (String) ask("report", Map.of("broker", started.broker(), "failed_test", test, "began_ms", beganMs))
                    .get("text");
        } catch (KBrokerException error) {
            text = "There is no report on " + this + ". " + error.getMessage();
        }
        if (!text.isEmpty()) {
            failure.addSuppressed(new Report(this, text));
            if (!hasReport(failure)) { // some exceptions disable suppression
                System.err.println(text);
            }
        }
    }

    /**
     * Fails now, and only once, for the mistakes that would fail {@link #close}. This is for a broker that outlives its
     * tests, while its clients may still run.
     *
     * @throws CheckFailedException if the checker is on and has found errors
     * @throws IllegalStateException if this thread has built a wait but never awaited it
     */
    public void verify() {
        for (Wait<?> wait : unusedWaits.keySet()) {
            if (wait.builder == Thread.currentThread()) {
                throw unusedWaits.remove(wait);
            }
        }
        if (started.isChecked() && !isClosed.get()) {
            Findings found = findings(options -> options.running(true).clear(true));
            if (found.findings().stream().anyMatch(finding -> finding.level().equals("error"))) {
                var failure = new CheckFailedException(found.report());
                addReportTo(failure);
                throw failure;
            }
            if (!found.findings().isEmpty()) {
                System.err.println(found.report());
            }
        }
    }

    /**
     * Stops the broker and deletes its data. Further calls do nothing.
     *
     * @throws BrokerFailedException if the broker has failed by itself
     * @throws CheckFailedException if the checker is on and has found errors
     * @throws IllegalStateException if a wait was built but never awaited
     */
    @Override
    public void close() {
        if (isClosed.getAndSet(true)) {
            return;
        }
        if (ask("stop").get("text") instanceof String text && !text.isEmpty()) {
            System.err.println(text);
        }
        for (IllegalStateException unused : unusedWaits.values()) {
            throw unused;
        }
    }

    @Override
    public String toString() {
        return "Kafka at " + bootstrap();
    }

    @Override
    Map<?, ?> call(String operation, Arguments<?> arguments) {
        var params = Map.of("broker", started.broker(), "operation", operation, "arguments", arguments.values);
        Map<?, ?> result = Host.await(host.send("call", params));
        for (String warning : Result.list(result.get("warnings"), Result::string)) {
            System.getLogger("io.kbroker").log(System.Logger.Level.WARNING, warning);
        }
        return result;
    }

    /** Waits even if the thread is interrupted, because a test that has timed out is still reported and cleaned up. */
    private Map<?, ?> ask(String method) {
        return ask(method, Map.of("broker", started.broker()));
    }

    private Map<?, ?> ask(String method, Map<String, Object> params) {
        return Host.result(host.send(method, params).join());
    }

    /** Compares names, since Spring runs under several test frameworks, and any of them may be missing. */
    private static boolean isSkip(Throwable failure) {
        var skips = List.of("org.opentest4j.TestAbortedException", "org.junit.internal.AssumptionViolatedException",
                "org.testng.SkipException");
        for (Class<?> type = failure.getClass(); type != null; type = type.getSuperclass()) {
            if (skips.contains(type.getName())) {
                return true;
            }
        }
        return false;
    }

    private boolean hasReport(Throwable failure) {
        return Arrays.stream(failure.getSuppressed()).anyMatch(each -> each instanceof Report r && r.kafka == this);
    }

    private static <T> T required(T value, String option) {
        if (value == null) {
            throw new IllegalStateException("This broker was started without the option " + option + ".");
        }
        return value;
    }

    /** Carries text into a stack trace, which IDEs and build tools all show. */
    private static final class Report extends Exception {
        private static final long serialVersionUID = 1;
        private final transient KBroker kafka;

        Report(KBroker kafka, String text) {
            super(text, null, false, false);
            this.kafka = kafka;
        }
    }
}
