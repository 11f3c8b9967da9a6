package io.kbroker.junit;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;

import io.kbroker.KBroker;
import io.kbroker.Runs;
import java.io.File;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.TestInstance;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestWatcher;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

class KBrokerExtensionTest {
    static final Set<KBroker> SEEN = ConcurrentHashMap.newKeySet();

    @BeforeEach
    void forget() {
        SEEN.clear();
    }

    private static void assertStopped(int brokers) {
        assertEquals(brokers, SEEN.size());
        assertFalse(SEEN.stream().anyMatch(Runs::isRunning));
    }

    @KBrokerTest
    static class Parallel {
        static final CyclicBarrier TOGETHER = new CyclicBarrier(3);
        KBroker field;

        @RepeatedTest(3)
        void test(KBroker kafka) throws Exception {
            TOGETHER.await(60, TimeUnit.SECONDS);
            assertSame(kafka, field);
            SEEN.add(kafka);
        }

        @AfterEach
        void isStillRunning(KBroker kafka) {
            assertTrue(SEEN.contains(kafka) && Runs.isRunning(kafka));
        }
    }

    @Test
    void parallelTestsEachGetABroker() {
        assertEquals(List.of(), Runs.failures(Runs.PARALLEL, Parallel.class));
        assertStopped(3);
    }

    @KBrokerTest(scope = Scope.CLASS, topics = "orders", settings = {"log.retention.ms=5000", "message.max.bytes=999"})
    abstract static class Base {
        static KBroker shared;
        KBroker field;

        @BeforeAll
        static void before(KBroker kafka) {
            assertSame(kafka, shared);
        }

        @Test
        void inherited() {
            assertSame(shared, field);
            SEEN.add(field);
        }
    }

    static class First extends Base {
        final KBroker constructed;

        First(KBroker kafka) {
            constructed = kafka;
        }

        @Test
        @KBrokerTest(settings = "message.max.bytes = 777")
        void overriding(KBroker kafka) {
            assertNotSame(shared, kafka);
            assertSame(kafka, field);
            Map<String, String> configs = kafka.configs().get(options -> options.topic("orders"));
            assertEquals("5000 777", configs.get("retention.ms") + " " + configs.get("max.message.bytes"));
            SEEN.add(kafka);
        }

        @Nested
        class Inner {
            @Test
            void sharing(KBroker kafka) {
                assertSame(constructed, kafka);
                assertSame(kafka, field);
            }
        }

        @Nested
        @KBrokerTest(scope = Scope.CLASS)
        class InnerWithItsOwn {
            @RepeatedTest(2)
            void apart(KBroker kafka) {
                assertNotSame(constructed, kafka);
                SEEN.add(kafka);
            }
        }
    }

    @KBrokerTest(scope = Scope.CLASS, topics = "payments")
    static class Second extends Base {
        @Test
        void combining() {
            assertEquals("5000", field.configs().get(options -> options.topic("payments")).get("retention.ms"));
        }
    }

    @Test
    void aClassSharesItsBrokerWithNestedClassesButNotWithSiblings() {
        Runs.pass(First.class, Second.class);
        assertStopped(4);
        assertNull(Base.shared);
    }

    @KBrokerTest(scope = Scope.RUN)
    static class InRun {
        @Test
        void test(KBroker kafka) {
            assertTrue(Runs.isRunning(kafka));
            SEEN.add(kafka);
        }
    }

    static class AlsoInRun extends InRun {}

    @KBrokerTest(scope = Scope.RUN, topics = "other")
    static class InRunWithOtherOptions extends InRun {}

    @Test
    void aRunHasOneBrokerForEachSetOfOptions() {
        Runs.pass(InRun.class, AlsoInRun.class, InRunWithOtherOptions.class);
        assertStopped(2);
    }

    @KBrokerTest
    @TestInstance(TestInstance.Lifecycle.PER_CLASS)
    static class OneInstance {
        KBroker field;
        KBroker own = KBroker.builder().start();

        @RepeatedTest(2)
        void test(KBroker kafka) {
            assertSame(kafka, field);
            assertNotSame(kafka, own);
            SEEN.add(kafka);
        }

        @AfterAll
        void closeOwn() {
            own.close();
        }
    }

    @Test
    void aSharedInstanceGetsEachTestsBrokerAndKeepsItsOwn() {
        Runs.pass(OneInstance.class);
        assertStopped(2);
    }

    @KBrokerTest
    @TestInstance(TestInstance.Lifecycle.PER_CLASS)
    @Execution(ExecutionMode.CONCURRENT)
    @ExtendWith(Racing.Watcher.class)
    static class Racing {
        static final CountDownLatch REFUSED = new CountDownLatch(1);
        KBroker field;

        @RepeatedTest(2)
        void test() throws InterruptedException {
            assertTrue(REFUSED.await(60, TimeUnit.SECONDS));
        }

        static class Watcher implements TestWatcher {
            @Override
            public void testFailed(ExtensionContext context, Throwable cause) {
                REFUSED.countDown();
            }
        }
    }

    @Test
    void parallelTestsCannotShareAFieldForDifferentBrokers() {
        List<Throwable> failures = Runs.failures(Runs.PARALLEL, Racing.class);
        assertEquals(1, failures.size());
        assertSays("share the field Racing.field", failures.get(0));
    }

    @KBrokerTest
    static class StaticField {
        static KBroker field;

        @Test
        void test() {}
    }

    @KBrokerTest
    static class InConstructor {
        InConstructor(KBroker kafka) {}

        @Test
        void test() {}
    }

    @KBrokerTest(settings = "num.partitions")
    static class BadSetting {
        @Test
        void test() {}
    }

    static class NeverAwaited {
        @Test
        @KBrokerTest
        void test(KBroker kafka) {
            kafka.waitForTopic("orders");
        }
    }

    @Test
    void mistakesFailTheTestAndSayWhatToDo() {
        assertSays("Scope.CLASS", Runs.failure(StaticField.class));
        assertSays("Scope.CLASS", Runs.failure(InConstructor.class));
        assertSays("KEY=VALUE", Runs.failure(BadSetting.class));
        assertSays(".await()", Runs.failure(NeverAwaited.class));
    }

    @KBrokerTest(topics = "orders", settings = "offsets.topic.num.partitions=1")
    abstract static class WithAGroup {
        KBroker kafka;

        void commitAndFail() {
            var properties = kafka.clientProperties();
            properties.put("group.id", "billing");
            try (var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
                consumer.assign(List.of(new TopicPartition("orders", 0)));
                consumer.position(new TopicPartition("orders", 0));
                consumer.commitSync();
            }
            fail("as planned");
        }
    }

    static class Failing extends WithAGroup {
        @Test
        void test() {
            commitAndFail();
        }

        @TestFactory
        DynamicTest dynamic() {
            return DynamicTest.dynamicTest("dynamic", this::commitAndFail);
        }

        @Nested
        class InSetUp {
            @BeforeEach
            void setUp() {
                commitAndFail();
            }

            @Test
            void test() {}
        }
    }

    @KBrokerTest(scope = Scope.CLASS)
    static class FailingTwice {
        @RepeatedTest(2)
        void test(KBroker kafka) {
            Runs.writeAndFail(kafka);
        }
    }

    @Test
    void theReportOfASharedBrokerBeginsWithItsTest() {
        Runs.assertEachReportBeginsWithItsTest(FailingTwice.class);
    }

    @Test
    void aFailureCarriesOneReportAndKeepsTheData(@TempDir File kept) {
        List<Throwable> failures;
        System.setProperty("kbroker.keep.dir", kept.getPath());
        try {
            failures = Runs.failures(Map.of(), Failing.class);
        } finally {
            System.clearProperty("kbroker.keep.dir");
        }
        assertEquals(3, kept.list().length);
        assertEquals(3, failures.size());
        for (Throwable failure : failures) {
            assertSays("as planned", failure);
            assertEquals(1, failure.getSuppressed().length);
            assertSays("Group billing: Empty", failure.getSuppressed()[0]);
            assertSays(kept.getPath(), failure.getSuppressed()[0]);
        }
    }
}
