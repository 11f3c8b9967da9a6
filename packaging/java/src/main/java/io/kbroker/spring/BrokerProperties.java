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
        if (listeners.hasController()) { // only then does a broker wait for others, and Kafka 3.9 lacks these keys
            SHARE_REPLICAS.forEach(key -> keys.putIfAbsent(key, "1"));
        }
        return keys;
    }

    /** Returns the settings that the nodes of a cluster share. Its defaults suit the internal topics. */
    static Map<String, String> ofCluster(Map<String, String> properties) {
        Map<String, String> keys = common(properties);
        IDS.forEach(keys::remove);
        new Listeners(keys).fitCluster();
        return keys;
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
