package io.kbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.lang.reflect.Field;
import java.net.BindException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.junit.platform.engine.DiscoverySelector;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.testkit.engine.EngineTestKit;

/** Runs sample test classes in a JUnit of their own, and checks what they leave behind. */
public final class Runs {
    public static final Map<String, String> PARALLEL = Map.of(
            "junit.jupiter.execution.parallel.enabled", "true",
            "junit.jupiter.execution.parallel.mode.default", "concurrent",
            "junit.jupiter.execution.parallel.config.strategy", "fixed",
            "junit.jupiter.execution.parallel.config.fixed.parallelism", "4");

    private static final int FIRST_PORT = 10_000;
    private static final int PORT_COUNT = 2_000;

    private Runs() {}

    public static List<Throwable> failures(Map<String, String> configuration, Class<?>... classes) {
        var results = EngineTestKit.engine("junit-jupiter")
                .configurationParameters(configuration)
                .selectors(Arrays.stream(classes).map(DiscoverySelectors::selectClass)
                        .toArray(DiscoverySelector[]::new))
                .execute();
        assertTrue(results.containerEvents().started().count() > classes.length, "a class has no tests");
        return results.allEvents().failed()
                .map(event -> event.getRequiredPayload(TestExecutionResult.class).getThrowable().orElseThrow())
                .toList();
    }

    public static void pass(Class<?>... classes) {
        for (Throwable failure : failures(Map.of(), classes)) {
            throw new AssertionError(failure);
        }
    }

    public static Throwable failure(Class<?> type) {
        List<Throwable> failures = failures(Map.of(), type);
        assertEquals(1, failures.size(), failures::toString);
        return failures.get(0);
    }

    /** Checks that the second of two tests, which both call {@link #writeAndFail}, gets a report of its own. */
    public static void assertEachReportBeginsWithItsTest(Class<?> type) {
        Throwable second = failures(Map.of(), type).get(1);
        assertSays("orders: 1 record in this test, and 1 from before it", second.getSuppressed()[0]);
    }

    public static void writeAndFail(KBroker kafka) {
        kafka.produce("orders", "tea");
        throw new AssertionError("as planned");
    }

    /** Checks the messages of an error and its causes. */
    public static void assertSays(String expected, Throwable error) {
        var text = new StringBuilder();
        for (Throwable each = error; each != null; each = each.getCause()) {
            text.append(each).append('\n');
        }
        assertTrue(text.toString().contains(expected), text::toString);
    }

    /** Returns the map behind System.getenv(), which libraries such as JUnit Pioneer change too. */
    @SuppressWarnings("unchecked")
    public static Map<String, String> variables() throws ReflectiveOperationException {
        Field field = System.getenv().getClass().getDeclaredField("m");
        field.setAccessible(true);
        return (Map<String, String>) field.get(System.getenv());
    }

    public static boolean isRunning(KBroker kafka) {
        try {
            return !kafka.status().nodes().isEmpty();
        } catch (InvalidArgumentException stopped) {
            return false;
        }
    }

    /**
     * Returns a port that was free a moment ago. It lies below the range that the kernel hands out, in which
     * any new connection of another process could take it, and below the ports of the Python tests.
     */
    public static int freePort() throws IOException {
        int start = ThreadLocalRandom.current().nextInt(PORT_COUNT);
        BindException taken = null;
        for (int step = 0; step < PORT_COUNT; step++) {
            int port = FIRST_PORT + (start + step) % PORT_COUNT;
            try (var socket = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
                return socket.getLocalPort();
            } catch (BindException error) {
                taken = error;
            }
        }
        throw taken;
    }
}
