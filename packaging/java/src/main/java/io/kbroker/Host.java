package io.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.OutputStream;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The process {@code kbroker host}, which starts all brokers of this JVM (see docs/internals/host.md).
 *
 * <p>It ends with the JVM, whose end closes its standard input. There is no shutdown hook, because those of Spring and
 * of the application still need their brokers.
 */
final class Host {
    private static final int PROTOCOL = 1;
    private static final Duration PATIENCE = Duration.ofSeconds(60);
    private static final int ERROR_LINES_MAX = 20;
    private static final long EXIT_WAIT_MS = 2000;
    private static Host shared;

    private final Program program;
    private final Process process;
    private final Thread errorReader;
    private final Deque<String> lastErrors = new ArrayDeque<>();
    private final AtomicLong lastId = new AtomicLong();
    private final Map<Long, CompletableFuture<Map<?, ?>>> pending = new ConcurrentHashMap<>();
    private final CompletableFuture<Map<?, ?>> greeting = new CompletableFuture<>();
    private volatile String ending;

    /** Starts the program and checks its version. */
    Host(Program program, Duration patience) {
        this.program = program;
        try {
            process = new ProcessBuilder(program.path().toString(), "host", "--protocol", "" + PROTOCOL).start();
        } catch (IOException error) {
            String advice = Obstacles.explain(program.path()).orElseGet(Program::advice);
            throw new BrokerFailedException(program + " cannot run: " + error.getMessage() + "\n" + advice);
        }
        errorReader = daemon("kbroker-errors", this::readErrors);
        daemon("kbroker-responses", this::readResponses);
        var silence = failure(program + " did not respond within " + patience.toSeconds() + " s.");
        Map<?, ?> first = greeting.completeOnTimeout(silence, patience.toMillis(), TimeUnit.MILLISECONDS).join();
        String problem = misfit(first);
        if (problem != null) {
            process.destroyForcibly();
            String advice = Obstacles.explain(program.path())
                    .orElse("This library needs kbroker " + Version.LIBRARY + " or later. " + Program.advice());
            throw new BrokerFailedException(problem + "\n" + advice);
        }
    }

    /** Returns the host of this JVM. One that has died is replaced, so that only its own tests fail. */
    static synchronized Host shared() {
        if (shared == null || shared.ending != null) {
            shared = new Host(Program.find(), PATIENCE);
        }
        return shared;
    }

    /** Sends a request. The future always gets a response, which is an error if the host has ended. */
    CompletableFuture<Map<?, ?>> send(String method, Map<String, ?> params) {
        long id = lastId.incrementAndGet();
        // With the id first, the host can respond even to a request that is too long.
        String request = "{\"id\":" + id + ",\"method\":\"" + method + "\",\"params\":" + Json.write(params) + "}\n";
        var response = new CompletableFuture<Map<?, ?>>();
        pending.put(id, response);
        try {
            OutputStream out = process.getOutputStream();
            synchronized (out) {
                out.write(request.getBytes(UTF_8));
                out.flush();
            }
        } catch (IOException closed) {
            process.destroy(); // then the reader says why, for all requests
        }
        if (ending != null) {
            failPending();
        }
        return response;
    }

    /** Waits for a result. An interrupt ends the wait, as JUnit's timeouts expect. */
    static Map<?, ?> await(CompletableFuture<Map<?, ?>> response) {
        try {
            return result(response.get());
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw new ControlException("The thread was interrupted while it waited for kbroker.");
        } catch (ExecutionException impossible) {
            throw new IllegalStateException(impossible);
        }
    }

    /** Returns the result of a response, or throws its error with the caller's stack. */
    static Map<?, ?> result(Map<?, ?> response) {
        if (!(response.get("error") instanceof Map<?, ?> error)) {
            return (Map<?, ?>) response.get("result");
        }
        String message = (String) error.get("message");
        throw switch ((String) error.get("kind")) {
            case "InvalidArgument" -> new InvalidArgumentException(message);
            case "WaitTimeout" -> new WaitTimeoutException(message);
            case "BrokerFailed" -> new BrokerFailedException(message);
            case "CheckFailed" -> new CheckFailedException(message);
            default -> new ControlException(message);
        };
    }

    private String misfit(Map<?, ?> first) {
        if (first.get("error") instanceof Map<?, ?> error) {
            return (String) error.get("message");
        }
        boolean fits = Long.valueOf(PROTOCOL).equals(first.get("protocol"))
                && first.get("version") instanceof String version
                && Version.isAtLeast(version, Version.LIBRARY);
        return fits ? null : program + " has version " + first.get("version") + ".";
    }

    private void readResponses() {
        String reason;
        try (BufferedReader lines = process.inputReader(UTF_8)) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                deliver(line);
            }
            errorReader.join(EXIT_WAIT_MS);
            boolean hasExited = process.waitFor(EXIT_WAIT_MS, TimeUnit.MILLISECONDS);
            reason = hasExited ? "has exited with status " + process.exitValue() : "has closed its output";
        } catch (IOException | InterruptedException | RuntimeException | OutOfMemoryError error) {
            reason = "could not be read: " + error;
        }
        synchronized (lastErrors) {
            ending = (program + " " + reason + ".\n" + String.join("\n", lastErrors)).strip();
        }
        process.destroy();
        greeting.complete(failure(ending));
        failPending();
    }

    private void deliver(String line) throws IOException {
        try {
            var message = (Map<?, ?>) Json.parse(line);
            if (!greeting.complete(message)) {
                pending.remove(message.get("id")).complete(message);
            }
        } catch (RuntimeException error) {
            throw new IOException("unexpected line " + line.substring(0, Math.min(line.length(), 200)), error);
        }
    }

    private void failPending() {
        pending.forEach((id, response) -> {
            response.complete(failure(ending));
            pending.remove(id);
        });
    }

    /** Copies the brokers' log to System.err. Build tools capture that, but not an inherited descriptor. */
    private void readErrors() {
        try (BufferedReader lines = process.errorReader(UTF_8)) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                System.err.println(line);
                remember(line);
            }
        } catch (IOException error) {
            remember("Its standard error could not be read: " + error);
        }
    }

    private void remember(String line) {
        synchronized (lastErrors) {
            lastErrors.add(line);
            if (lastErrors.size() > ERROR_LINES_MAX) {
                lastErrors.remove();
            }
        }
    }

    private static Map<?, ?> failure(String message) {
        return Map.of("error", Map.of("kind", "BrokerFailed", "message", message));
    }

    private static Thread daemon(String name, Runnable work) {
        var thread = new Thread(work, name);
        thread.setDaemon(true);
        thread.start();
        return thread;
    }
}
