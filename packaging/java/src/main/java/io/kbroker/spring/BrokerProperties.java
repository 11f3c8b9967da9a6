package io.kbroker.spring;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * Turns broker properties into the settings that have the effect which they have on Spring's broker.
 *
 * <p>Spring has two brokers. EmbeddedKafkaZKBroker is the default of Spring Boot 3.3 to 3.5, and
 * EmbeddedKafkaKraftBroker, which is built on Kafka's KafkaClusterTestKit, is the only one of Spring Boot 4. Properties
 * that work with either should work here.
 */
final class BrokerProperties {
    /**
     * KafkaClusterTestKit overwrites these. The broker with ZooKeeper does use log.dir, but deletes it when it stops.
     * So every broker starts empty, and one with a directory of its own does so without touching the user's.
     */
    private static final List<String> IGNORED = List.of("log.dir", "log.dirs", "metadata.log.dir", "process.roles",
            "controller.quorum.voters", "controller.quorum.bootstrap.servers");
    private static final List<String> IDS = List.of("node.id", "broker.id");
    private static final List<String> REPLICAS =
            List.of("offsets.topic.replication.factor", "transaction.state.log.replication.factor");
    private static final List<String> SHARE_REPLICAS =
            List.of("share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr");
    private static final String AUTHORIZER = "authorizer.class.name";

    private BrokerProperties() {}

    /** Returns the settings of a single broker. The port is that of the annotation, or 0. */
    static Map<String, String> ofBroker(Map<String, String> properties, int port) {
        Map<String, String> keys = common(properties);
        var listeners = new Listeners(keys);
        listeners.fitBroker(port);
        REPLICAS.forEach(key -> keys.putIfAbsent(key, "1"));
        if (listeners.hasController()) { // only then does a broker wait for others
            SHARE_REPLICAS.forEach(key -> keys.put("kbroker.test.default." + key, "1")); // Kafka 3.9 lacks them
        }
        addJvmSecurity(keys, listeners);
        return keys;
    }

    /** Returns the settings that the nodes of a cluster share. Its defaults suit the internal topics. */
    static Map<String, String> ofCluster(Map<String, String> properties) {
        Map<String, String> keys = common(properties);
        IDS.forEach(keys::remove);
        var listeners = new Listeners(keys);
        listeners.fitCluster();
        addJvmSecurity(keys, listeners);
        return keys;
    }

    /** Spring's broker runs in the test's JVM, and so reads its system properties. */
    private static void addJvmSecurity(Map<String, String> keys, Listeners listeners) {
        if (listeners.usesSasl()) {
            keys.computeIfAbsent("kbroker.jaas.file", key -> Jaas.file(listeners.jaasSections()).orElse(null));
            keys.computeIfAbsent("kbroker.oauthbearer.allowed.urls",
                    key -> System.getProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls"));
        }
    }

    private static Map<String, String> common(Map<String, String> properties) {
        var keys = new TreeMap<>(properties);
        IGNORED.forEach(keys::remove);
        if (keys.getOrDefault(AUTHORIZER, "").strip().equals("kafka.security.authorizer.AclAuthorizer")) {
            keys.put(AUTHORIZER, "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        }
        // Kafka ignores unknown keys, so some projects give it their whole application.properties.
        keys.put("kbroker.test.skip.unknown.keys", "true");
        return keys;
    }
}
