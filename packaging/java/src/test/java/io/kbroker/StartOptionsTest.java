package io.kbroker;

import static io.kbroker.Runs.assertSays;
import static io.kbroker.Runs.variables;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.URI;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class StartOptionsTest {
    @Test
    void aVariableAppliesToTheStartsWhileItIsSet() throws Exception {
        KBroker.builder().start().close();
        variables().put("KBROKER_TEST_CHAOS", "no number");
        try {
            assertSays("KBROKER_TEST_CHAOS", assertThrows(KBrokerException.class, KBroker.builder()::start));
        } finally {
            variables().remove("KBROKER_TEST_CHAOS");
        }
        KBroker.builder().start().close();
    }

    @Test
    void aClusterHasTheGivenIdsAndHost() {
        try (KBroker kafka = KBroker.builder().nodeIds(0, 1).host("localhost").start()) {
            assertEquals(2, kafka.nodes().size());
            assertTrue(kafka.node(0).bootstrap().startsWith("localhost:"));
        }
    }

    @Test
    void aRelativePathStartsInTheWorkingDirectory() {
        try (KBroker kafka = KBroker.builder().seed("src/test/resources/prices.jsonl").start()) {
            assertEquals(1, kafka.records("prices").size());
        }
    }

    @Test
    void aSeedOnTheClassPathFindsItsSchemaFiles() throws Exception {
        try (KBroker kafka = KBroker.builder().registry(true).seed("classpath:seeds/orders.jsonl").start();
                var in = URI.create(kafka.registryUrl() + "/subjects/orders-value/versions/1").toURL().openStream()) {
            assertTrue(new String(in.readAllBytes(), UTF_8).contains("Order"));
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"kbroker.release", "kbroker.check", "kbroker.chaos", "kbroker.strict"})
    void aSystemPropertyForTheRunReachesTheBroker(String key) {
        System.setProperty(key, "nonsense");
        try {
            assertSays(key, assertThrows(KBrokerException.class, KBroker.builder()::start));
        } finally {
            System.clearProperty(key);
        }
    }
}
