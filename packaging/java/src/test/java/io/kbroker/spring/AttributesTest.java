package io.kbroker.spring;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.kbroker.BrokerFailedException;
import io.kbroker.KBroker;
import io.kbroker.Runs;
import io.kbroker.StartOptions;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import javax.security.auth.login.Configuration;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.config.ConfigResource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.StandardEnvironment;

/** The comparison with Spring's own broker is in tests/interop/libraries/test_java_embedded.py. */
class AttributesTest {
    private static final String EXTERNAL = "listeners=EXTERNAL://localhost:0,CONTROLLER://localhost:0";

    private static StartOptions options(Map<String, Object> attributes, String... brokerProperties) {
        var all = new HashMap<>(attributes);
        all.put("brokerProperties", brokerProperties);
        var annotation = AnnotationUtils.synthesizeAnnotation(all, EmbeddedKBroker.class, null);
        return new Attributes(annotation, new StandardEnvironment()).options();
    }

    @Test
    void countAndPortsBecomeStartOptions() {
        assertEquals(options(Map.of()).port(7000), options(Map.of("ports", new int[] {7000})));
        assertEquals(options(Map.of()).port(7000), options(Map.of(), "port=7000"));
        assertEquals(options(Map.of("count", 2)).port(7000),
                options(Map.of("count", 2, "ports", new int[] {7000, 7010})));
        assertEquals(options(Map.of("count", 2)).setting("kbroker.test.ports", "0,7001"),
                options(Map.of("count", 2, "ports", new int[] {0, 7001})));
        assertEquals(options(Map.of("nodeIds", new int[] {0})).port(7000),
                options(Map.of("nodeIds", new int[] {0}), "listeners=PLAINTEXT://localhost:7000"));
        assertThrows(IllegalArgumentException.class, () -> options(Map.of("count", 2, "ports", new int[] {7000})));
    }

    @Test
    void aListenerWorksBesideTheOldKeyPortAndTheAttributePorts() throws Exception {
        int port = Runs.freePort();
        var options = options(Map.of("ports", new int[] {port}), "listeners=PLAINTEXT://localhost:" + port, "port=1");
        try (KBroker kafka = options.start()) {
            assertTrue(kafka.bootstrap().endsWith(":" + port));
        }
    }

    @Test
    void internalTopicsHaveOneReplicaBesideAControllerListener() throws Exception {
        try (KBroker kafka = options(Map.of(), EXTERNAL).start(); var admin = Admin.create(kafka.clientProperties())) {
            var node = new ConfigResource(ConfigResource.Type.BROKER, "1");
            var config = admin.describeConfigs(List.of(node)).all().get().get(node);
            for (String topic : List.of("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")) {
                assertEquals("1", config.get(topic + ".replication.factor").value(), topic);
            }
        }
    }

    @Test
    void anOlderReleaseGetsNoWarningAboutTheDefaultsOfInternalTopics() {
        try (KBroker kafka = options(Map.of("release", "3.9"), EXTERNAL, "share.coordinator.threads=2").start()) {
            assertTrue(kafka.report().lines().anyMatch(line -> line.endsWith("after 3.9: share.coordinator.threads")),
                    kafka::report);
        }
    }

    @Test
    void brokersWithTheSameLogDirectoryStartEmptyAndLeaveItAlone(@TempDir Path folder) throws Exception {
        Path own = Files.writeString(folder.resolve("notes.txt"), "mine");
        String path = folder.toString().replace('\\', '/');
        var options = options(Map.of("topics", new String[] {"orders"}),
                "log.dir=" + path, "log.dirs=" + path, "metadata.log.dir=" + path);
        try (KBroker first = options.start()) {
            first.produce("orders", "tea");
            try (KBroker second = options.start()) {
                assertEquals(List.of(), second.records("orders"));
            }
        }
        try (var files = Files.list(folder)) {
            assertEquals(List.of(own), files.toList());
        }
    }

    @Test
    void anUnknownKeyIsSkippedWithAWarningUnlessItIsMeantForKBroker() {
        try (KBroker kafka = options(Map.of(), "auto.create.topic.enable=${not.set}").start()) {
            assertTrue(kafka.report().contains("did you mean auto.create.topics.enable?"), kafka::report);
        }
        var mistaken = options(Map.of(), "kbroker.strcit=true");
        assertSays("kbroker.strict", assertThrows(BrokerFailedException.class, mistaken::start));
    }

    @Test
    void aSingleBrokerKeepsItsIdAndAClusterTheProtocolOfItsListener() {
        try (KBroker kafka = options(Map.of(), "broker.id=0").start()) {
            assertEquals(0, kafka.nodes().get(0).id());
        }
        assertEquals(
                Map.of("listener.security.protocol.map", "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
                        "inter.broker.listener.name", "PLAINTEXT",
                        "listener.name.plaintext.ssl.client.auth", "required",
                        "kbroker.test.skip.unknown.keys", "true"),
                BrokerProperties.ofCluster(Map.of("listeners", "SSL://localhost:0", "broker.id", "0",
                        "security.inter.broker.protocol", "SSL", "listener.name.ssl.ssl.client.auth", "required")));
    }

    @Test
    void aClusterHasTheLoginsOfTheJvmsJaasFile(@TempDir Path folder) throws Exception {
        String login = "org.apache.kafka.common.security.plain.PlainLoginModule required username=a password=b";
        Path file = Files.writeString(folder.resolve("jaas"),
                "external.KafkaServer { " + login + " user_a=b; }; KafkaClient { " + login + "; };");
        System.setProperty("java.security.auth.login.config", file.toUri().toString());
        Configuration.setConfiguration(null);
        try (KBroker kafka = options(Map.of("count", 2),
                        "listener.security.protocol.map=EXTERNAL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
                        "sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN").start();
                var admin = Admin.create(Map.of("bootstrap.servers", kafka.bootstrap(),
                        "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN"))) {
            assertEquals(2, admin.describeCluster().nodes().get().size());
        } finally {
            System.clearProperty("java.security.auth.login.config");
            Configuration.setConfiguration(null);
        }
    }

    @Test
    void aClusterRefusesASecondListenerForClients() {
        assertSays("one listener for clients", assertThrows(IllegalArgumentException.class,
                () -> options(Map.of("count", 2), EXTERNAL + ",INTERNAL://localhost:0")));
    }
}
