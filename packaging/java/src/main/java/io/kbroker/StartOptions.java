package io.kbroker;

import java.nio.file.Path;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** Describes a broker or cluster. Get one from {@link KBroker#builder}, and end the chain with {@link #start}. */
public final class StartOptions extends Arguments<StartOptions> {
    /** The keys that a system property of the same name sets for a whole run. */
    private static final List<String> RUN_KEYS =
            List.of("kbroker.release", "kbroker.check", "kbroker.check.allow", "kbroker.chaos", "kbroker.strict");

    StartOptions() {}

    /** Starts a fresh broker or cluster, and waits until it serves clients. Each call starts another. */
    public KBroker start() {
        return startFor("");
    }

    /** Starts as {@link #start()} does. If a failed check keeps the data, its file is named for the test. */
    public KBroker startFor(String test) {
        var params = new LinkedHashMap<>(values);
        var settings = new LinkedHashMap<>(Result.map(values.get("settings"), Result::string));
        for (String key : RUN_KEYS) {
            if (!System.getProperty(key, "").isEmpty()) {
                settings.putIfAbsent(key, System.getProperty(key));
            }
        }
        params.put("settings", settings);
        if (params.get("seed") instanceof String seed && seed.startsWith(ClassPathSeed.PREFIX)) {
            params.put("seed", ClassPathSeed.copyOf(seed).toString());
        }
        // The host has those of the JVM's first start, and a test may have changed them since.
        var environment = new LinkedHashMap<>(System.getenv());
        if (!System.getProperty("kbroker.keep.dir", "").isEmpty()) {
            environment.put("KBROKER_TEST_KEEP_DIR", System.getProperty("kbroker.keep.dir"));
        }
        environment.put("KBROKER_TEST_NAME", test);
        params.put("environment", environment);
        params.put("directory", Path.of("").toAbsolutePath().toString());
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

    /** Start a cluster whose nodes have these ids, not 1 to N. */
    public StartOptions nodeIds(List<Integer> nodeIds) { return set("node_ids", nodeIds); }

    /** Start a cluster whose nodes have these ids, not 1 to N. */
    public StartOptions nodeIds(int... nodeIds) { return set("node_ids", Arrays.stream(nodeIds).boxed().toList()); }

    /** Listen on this host, such as localhost, and tell clients its name. */
    public StartOptions host(String host) { return set("host", host); }
    // Generated up to here.

    @Override
    public boolean equals(Object other) {
        return other instanceof StartOptions options && values.equals(options.values);
    }

    @Override
    public int hashCode() {
        return values.hashCode();
    }
}
