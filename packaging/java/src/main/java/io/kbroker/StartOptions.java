package io.kbroker;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** Describes a broker or cluster. Get one from {@link KBroker#builder}, and end the chain with {@link #start}. */
public final class StartOptions extends Arguments<StartOptions> {
    /** The keys that a system property of the same name sets for a whole run. */
    private static final List<String> RUN_KEYS =
            List.of("kbroker.release", "kbroker.check", "kbroker.check.allow", "kbroker.chaos");
    private static final String CLASS_PATH = "classpath:";
    private static final Map<String, Path> COPIES = new ConcurrentHashMap<>();

    StartOptions() {}

    /** Starts a fresh broker or cluster, and waits until it serves clients. Each call starts another. */
    public KBroker start() {
        var params = new LinkedHashMap<>(values);
        var settings = new LinkedHashMap<>(Result.map(values.get("settings"), Result::string));
        for (String key : RUN_KEYS) {
            if (!System.getProperty(key, "").isEmpty()) {
                settings.putIfAbsent(key, System.getProperty(key));
            }
        }
        params.put("settings", settings);
        if (params.get("seed") instanceof String seed && seed.startsWith(CLASS_PATH)) {
            params.put("seed", COPIES.computeIfAbsent(seed, StartOptions::copyOfResource).toString());
        }
        return KBroker.launch(params);
    }

    /** Sets one key of server.properties, to a string, number, boolean or path. */
    public StartOptions setting(String key, Object value) {
        return settings(Map.of(key, value.toString()));
    }

    // Generated from here by packaging/generator.
    /** Start a cluster of so many nodes, not a single broker. */
    public StartOptions nodes(long nodes) { return set("nodes", nodes); }

    /** The topics, each as NAME[:PARTITIONS[:KEY=VALUE,...]]. */
    public StartOptions topics(List<String> topics) { return set("topics", topics); }

    /** The topics, each as NAME[:PARTITIONS[:KEY=VALUE,...]]. */
    public StartOptions topics(String... topics) { return set("topics", Arrays.asList(topics)); }

    /** Keys of server.properties. */
    public StartOptions settings(Map<String, String> settings) { return set("settings", settings); }

    /** Listen on this port instead of a free one. */
    public StartOptions port(long port) { return set("port", port); }

    /** The path of a file of topics and records. */
    public StartOptions seed(String seed) { return set("seed", seed); }

    /** Require TLS and a login, and enforce ACLs. */
    public StartOptions secure(boolean secure) { return set("secure", secure); }

    /** Also start a schema registry. */
    public StartOptions registry(boolean registry) { return set("registry", registry); }

    /** The release of Apache Kafka to respond as, such as 4.3. */
    public StartOptions release(String release) { return set("release", release); }

    /** Fail the test for the mistakes of its clients. */
    public StartOptions check(boolean check) { return set("check", check); }

    /** Findings to allow, each as RULE, topic=NAME or group=NAME. */
    public StartOptions allow(List<String> allow) { return set("allow", allow); }

    /** Findings to allow, each as RULE, topic=NAME or group=NAME. */
    public StartOptions allow(String... allow) { return set("allow", Arrays.asList(allow)); }

    /** From this seed, provoke what Apache Kafka does only rarely. */
    public StartOptions chaos(long chaos) { return set("chaos", chaos); }
    // Generated up to here.

    @Override
    public boolean equals(Object other) {
        return other instanceof StartOptions options && values.equals(options.values);
    }

    @Override
    public int hashCode() {
        return values.hashCode();
    }

    /** Copies a resource to a file, because it may be inside a jar. */
    private static Path copyOfResource(String seed) {
        String name = seed.substring(CLASS_PATH.length()).replaceFirst("^/", "");
        try (InputStream in = Thread.currentThread().getContextClassLoader().getResourceAsStream(name)) {
            if (in == null) {
                throw new InvalidArgumentException("The seed " + name + " is not on the class path.");
            }
            Path copy = Files.createTempFile("seed-", "-" + Path.of(name).getFileName());
            copy.toFile().deleteOnExit();
            Files.copy(in, copy, StandardCopyOption.REPLACE_EXISTING);
            return copy;
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
