package io.kbroker.spring;

import static io.kbroker.Runs.assertSays;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.kbroker.Fault;
import io.kbroker.KBroker;
import io.kbroker.Runs;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URL;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.UnaryOperator;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.KafkaException;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.ContextHierarchy;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;

class EmbeddedKBrokerTest {
    // On a busy machine, the first admin client of a JVM can need more than the default of 10 seconds.
    private static final int ADMIN_TIMEOUT = 120;
    static final Set<KBroker> SEEN = ConcurrentHashMap.newKeySet();

    @BeforeEach
    void forget() {
        SEEN.clear();
    }

    static class Empty {}

    static class Client {
        static boolean wasRunningAtTheEnd;

        @Bean
        DisposableBean client(Environment environment) {
            return () -> wasRunningAtTheEnd = SEEN.stream().allMatch(Runs::isRunning);
        }
    }

    @SpringJUnitConfig(Client.class)
    @DirtiesContext
    @TestPropertySource(properties = {"topic=orders", "retention=5000"})
    @EmbeddedKBroker(
            adminTimeout = ADMIN_TIMEOUT,
            topics = {"${topic}", "single:1"},
            brokerPropertiesLocation = "classpath:broker.properties",
            brokerProperties = {"message.max.bytes=2000", "", "offsets.topic.num.partitions=1"})
    static class Migrated {
        @Autowired
        EmbeddedKafkaBroker embedded;

        @Test
        void properties(KBroker kafka, @Autowired Environment environment, @Autowired KBroker autowired) {
            SEEN.add(kafka);
            assertSame(kafka, autowired);
            assertEquals(kafka.bootstrap(), environment.getProperty("spring.kafka.bootstrap-servers"));
            assertEquals(kafka.bootstrap(), environment.getProperty("spring.embedded.kafka.brokers"));
            Map<String, String> configs = kafka.configs().get(options -> options.topic("orders"));
            assertEquals("5000 2000", configs.get("retention.ms") + " " + configs.get("max.message.bytes"));
        }

        @Test
        void topicsAndConsumers(KBroker kafka) {
            assertEquals(Set.of("orders", "single"), embedded.getTopics());
            embedded.addTopics("added");
            assertThrows(KafkaException.class, () -> embedded.addTopics("orders"));
            Map<String, Exception> results = embedded.addTopicsWithResults("added", "fresh");
            assertNotNull(results.get("added"));
            assertNull(results.get("fresh"));
            kafka.produce("added", "old");
            try (var all = consumer("all"); var late = consumer("late")) {
                assertThrows(IllegalStateException.class, () -> embedded.consumeFromAnEmbeddedTopic(all, "none"));
                embedded.consumeFromAllEmbeddedTopics(all);
                assertEquals(2 + 1 + 2 + 2, all.assignment().size());
                assertEquals("old", KafkaTestUtils.getSingleRecord(all, "added").value());
                embedded.consumeFromAnEmbeddedTopic(late, true, "added");
                kafka.produce("added", "new");
                assertEquals("new", KafkaTestUtils.getSingleRecord(late, "added").value());
            }
            kafka.produce("created", "by a client");
            kafka.waitForTopic("created").partitions(2).await();
        }

        private KafkaConsumer<Integer, String> consumer(String group) {
            return new KafkaConsumer<>(KafkaTestUtils.consumerProps(group, "false", embedded));
        }
    }

    @Test
    void codeForEmbeddedKafkaWorksAndItsBrokerOutlivesTheBeans() {
        Runs.pass(Migrated.class);
        assertTrue(Client.wasRunningAtTheEnd);
        assertFalse(SEEN.stream().anyMatch(Runs::isRunning));
    }

    @SpringJUnitConfig(Empty.class)
    @EmbeddedKBroker
    static class Cached {
        @Test
        void test(KBroker kafka) {
            SEEN.add(kafka);
        }

        @Nested
        class Inner {
            @Test
            void test(KBroker kafka) {
                SEEN.add(kafka);
            }
        }
    }

    @EmbeddedKBroker(1)
    static class AlsoCached extends Cached {}

    @SpringJUnitConfig(Empty.class)
    @EmbeddedKBroker(partitions = 1)
    @DirtiesContext(classMode = DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD)
    static class Dirtying {
        @RepeatedTest(2)
        void test(KBroker kafka) {
            SEEN.add(kafka);
        }
    }

    @Test
    void equalAnnotationsShareTheCachedBrokerUntilItIsDirtied() {
        Runs.pass(Cached.class, AlsoCached.class, Dirtying.class);
        assertEquals(List.of(false, false, true), SEEN.stream().map(Runs::isRunning).sorted().toList());
    }

    @SpringJUnitConfig
    @ContextHierarchy({@ContextConfiguration(classes = Empty.class), @ContextConfiguration(classes = Client.class)})
    @EmbeddedKBroker(secure = true, registry = true, bootstrapServersProperty = "my.kafka")
    @DirtiesContext
    static class SecureHierarchy {
        @Test
        void test(KBroker kafka, @Autowired ApplicationContext context) {
            assertSame(kafka, context.getParent().getBean(KBroker.class));
            Environment environment = context.getEnvironment();
            assertEquals(kafka.bootstrap(), environment.getProperty("my.kafka"));
            assertNull(environment.getProperty("spring.kafka.bootstrap-servers"));
            assertEquals("SASL_SSL", environment.getProperty("spring.kafka.properties.security.protocol"));
            assertEquals(kafka.registryUrl(), environment.getProperty("spring.kafka.properties.schema.registry.url"));
            assertEquals("USER_INFO", environment.getProperty("spring.kafka.properties.basic.auth.credentials.source"));
            String login = environment.getProperty("spring.kafka.properties.basic.auth.user.info");
            assertEquals(URI.create(kafka.registryUrl()).getUserInfo(), login);
        }
    }

    @SpringJUnitConfig(Empty.class)
    @EmbeddedKBroker(registry = true)
    @DirtiesContext
    static class RegistryWithALogin {
        @Test
        void test(@Autowired Environment environment) throws IOException {
            UnaryOperator<String> client = key -> environment.getProperty("spring.kafka.properties." + key);
            URL subjects = URI.create(client.apply("schema.registry.url") + "/subjects").toURL();
            assertEquals(401, ((HttpURLConnection) subjects.openConnection()).getResponseCode());

            assertEquals("USER_INFO", client.apply("basic.auth.credentials.source"));
            String login = Base64.getEncoder().encodeToString(client.apply("basic.auth.user.info").getBytes(UTF_8));
            var connection = (HttpURLConnection) subjects.openConnection();
            connection.setRequestProperty("Authorization", "Basic " + login);
            assertEquals(200, connection.getResponseCode());
        }
    }

    @Test
    void clientsGetTheLoginOfTheRegistry() throws Exception {
        Runs.variables().put("KBROKER_REGISTRY_LOGIN", "app:p@ss:word\n");
        try {
            Runs.pass(RegistryWithALogin.class);
        } finally {
            Runs.variables().remove("KBROKER_REGISTRY_LOGIN");
        }
    }

    @EmbeddedKBroker(topics = "orders")
    static class WithoutAContext {
        @RepeatedTest(2)
        void test(EmbeddedKafkaBroker embedded, KBroker kafka) {
            assertEquals(kafka.bootstrap(), embedded.getBrokersAsString());
            SEEN.add(kafka);
        }
    }

    @Test
    void aHierarchyHasOneBrokerAndSoHasAClassWithoutAContext() {
        Runs.pass(SecureHierarchy.class, WithoutAContext.class);
        assertEquals(List.of(false), SEEN.stream().map(Runs::isRunning).toList());
    }

    @EmbeddedKBroker
    static class AskingTheCondition {
        final EmbeddedKafkaBroker constructed = EmbeddedKafkaCondition.getBroker();

        @BeforeAll
        static void before(EmbeddedKafkaBroker embedded) {
            assertSame(embedded, EmbeddedKafkaCondition.getBroker());
        }

        @RepeatedTest(3)
        void test(EmbeddedKafkaBroker embedded) {
            assertSame(embedded, constructed);
            assertSame(embedded, EmbeddedKafkaCondition.getBroker());
        }

        @AfterAll
        static void after(EmbeddedKafkaBroker embedded) {
            before(embedded);
        }

        @Nested
        @EmbeddedKBroker(partitions = 1)
        class WithItsOwn {
            @Test
            void test() {
                assertEquals(1, EmbeddedKafkaCondition.getBroker().getPartitionsPerTopic());
            }
        }
    }

    @TestInstance(TestInstance.Lifecycle.PER_CLASS)
    @EmbeddedKBroker
    static class AskingBeforeAllCallbacks {
        static final EmbeddedKafkaBroker INITIALIZED = EmbeddedKafkaCondition.getBroker();

        @Test
        void test(EmbeddedKafkaBroker embedded) {
            assertSame(embedded, INITIALIZED);
        }
    }

    @Test
    void springsConditionReturnsTheBrokerOfAClassWithoutAContextWhileItRuns() {
        Runs.pass(AskingTheCondition.class, AskingBeforeAllCallbacks.class);
        assertNull(EmbeddedKafkaCondition.getBroker());
        assertEquals(List.of(), Runs.failures(Runs.PARALLEL, AskingTheCondition.class));
    }

    @EmbeddedKBroker(adminTimeout = ADMIN_TIMEOUT)
    static class Failing {
        @Test
        void test(KBroker kafka, EmbeddedKafkaBroker embedded) {
            kafka.faults().add(Fault.on("CreateTopics").error("POLICY_VIOLATION"));
            embedded.addTopics("orders");
        }
    }

    @SpringJUnitConfig(Empty.class)
    @DirtiesContext(classMode = DirtiesContext.ClassMode.AFTER_EACH_TEST_METHOD)
    static class FailingInAContext extends Failing {}

    @Test
    void aFailureCarriesTheReport() {
        assertSays("1 x CreateTopics", Runs.failure(Failing.class).getSuppressed()[0]);
        assertSays("1 x CreateTopics", Runs.failure(FailingInAContext.class).getSuppressed()[0]);
    }

    @EmbeddedKBroker(partitions = 1)
    static class FailingTwice {
        @RepeatedTest(2)
        void test(KBroker kafka) {
            Runs.writeAndFail(kafka);
        }
    }

    @SpringJUnitConfig(Empty.class)
    @DirtiesContext
    static class FailingTwiceInAContext extends FailingTwice {}

    @Test
    void theReportOfASharedBrokerBeginsWithItsTest() {
        Runs.assertEachReportBeginsWithItsTest(FailingTwice.class);
        Runs.assertEachReportBeginsWithItsTest(FailingTwiceInAContext.class);
    }

    @SpringJUnitConfig(Empty.class)
    @EmbeddedKBroker(partitions = 3)
    @DirtiesContext
    static class FailingAtTheStop {
        @Test
        void test(KBroker kafka) {
            kafka.waitForTopic("orders");
        }
    }

    @SpringJUnitConfig(Empty.class)
    @EmbeddedKBroker(partitions = 4)
    static class NeverAwaitedInACachedContext {
        @Test
        void test(KBroker kafka) {
            kafka.waitForTopic("orders");
        }
    }

    @Test
    void aMistakeFailsTheClassWhetherOrNotItsContextCloses() {
        assertSays(".await()", Runs.failure(FailingAtTheStop.class));
        assertSays(".await()", Runs.failure(NeverAwaitedInACachedContext.class));
    }

    static class Broken {
        @Bean
        Object broken(KBroker kafka) {
            SEEN.add(kafka);
            throw new IllegalStateException("as planned");
        }
    }

    @SpringJUnitConfig(Broken.class)
    @EmbeddedKBroker
    static class WithABrokenContext {
        @Test
        void test() {}
    }

    @Test
    void aContextThatCannotStartStopsItsBroker() {
        assertSays("as planned", Runs.failure(WithABrokenContext.class));
        assertEquals(List.of(false), SEEN.stream().map(Runs::isRunning).toList());
    }

    private static void assignToBrokerZero(EmbeddedKafkaBroker embedded) {
        embedded.addTopics(new NewTopic("orders", Map.of(0, List.of(0))));
    }

    @EmbeddedKBroker(adminTimeout = ADMIN_TIMEOUT)
    static class AssigningBeforeAll {
        @BeforeAll
        static void before(EmbeddedKafkaBroker embedded) {
            assignToBrokerZero(embedded);
        }

        @Test
        void test() {}
    }

    @SpringJUnitConfig(Empty.class)
    @DirtiesContext
    static class AssigningBeforeAllInAContext extends AssigningBeforeAll {}

    /** Like Spring's KafkaAdmin, it goes on after the error. */
    @EmbeddedKBroker(adminTimeout = ADMIN_TIMEOUT)
    static class Assigning {
        @Test
        void test(EmbeddedKafkaBroker embedded) {
            assertNull(embedded.addTopicsWithResults(new NewTopic("orders", Map.of(0, List.of(0)))).get("orders"));
        }
    }

    @SpringJUnitConfig(Empty.class)
    @DirtiesContext
    static class AssigningInAContext extends Assigning {}

    @EmbeddedKBroker(adminTimeout = ADMIN_TIMEOUT, nodeIds = {0})
    static class AssigningAsHinted extends Assigning {}

    @EmbeddedKBroker(adminTimeout = ADMIN_TIMEOUT)
    static class AssigningToAnother {
        @Test
        void test(EmbeddedKafkaBroker embedded) {
            embedded.addTopics(new NewTopic("orders", Map.of(0, List.of(7))));
        }
    }

    static class AssigningBean {
        @Bean
        Object topic(EmbeddedKafkaBroker embedded) {
            assignToBrokerZero(embedded);
            return "orders";
        }
    }

    @SpringJUnitConfig(AssigningBean.class)
    static class AssigningAtTheStart extends Assigning {}

    @Test
    void aTestThatAssignsReplicasToBrokerZeroIsToldHowTheIdsDiffer() {
        for (Class<?> type : List.of(AssigningBeforeAll.class, Assigning.class, AssigningInAContext.class)) {
            assertSays("nodeIds = {0}", Runs.failure(type).getSuppressed()[0]);
        }
        Runs.pass(AssigningAsHinted.class);
        assertEquals(1, Runs.failure(AssigningToAnother.class).getSuppressed().length, "only the report");
    }

    @ParameterizedTest
    @ValueSource(classes = {AssigningAtTheStart.class, AssigningBeforeAllInAContext.class})
    void theIdsAreExplainedOnStandardErrorIfSpringRunsNoTest(Class<?> type) {
        var errors = new ByteArrayOutputStream();
        PrintStream original = System.err;
        System.setErr(new PrintStream(errors, true, UTF_8));
        try {
            Runs.failure(type);
        } finally {
            System.setErr(original);
        }
        assertTrue(errors.toString(UTF_8).contains("nodeIds = {0}"), errors::toString);
    }
}
