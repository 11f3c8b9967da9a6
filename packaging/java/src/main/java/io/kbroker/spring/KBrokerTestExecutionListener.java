package io.kbroker.spring;

import io.kbroker.KBroker;
import java.time.Instant;
import java.util.Optional;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.context.support.AbstractTestExecutionListener;

/** Adds the broker's report to a failed test, and fails the test after which a broker has stopped with an error. */
final class KBrokerTestExecutionListener extends AbstractTestExecutionListener {
    /** Below the listeners for {@code @DirtiesContext}, so that this one runs after them when a test ends. */
    private static final int ORDER = 1400;
    private static final String BEGAN = "io.kbroker.began";
    private static final ThreadLocal<RuntimeException> STOP_FAILURE = new ThreadLocal<>();

    /** Closes a broker, and keeps its error for the test: Spring only logs what a bean's destruction throws. */
    static void close(KBroker kafka) {
        try {
            kafka.close();
        } catch (RuntimeException error) {
            STOP_FAILURE.set(error);
            throw error;
        }
    }

    @Override
    public int getOrder() {
        return ORDER;
    }

    @Override
    public void beforeTestMethod(TestContext test) {
        test.setAttribute(BEGAN, Instant.now());
    }

    @Override
    public void afterTestExecution(TestContext test) {
        if (test.getTestException() != null) {
            String name = test.getTestMethod().getName();
            Instant began = (Instant) test.getAttribute(BEGAN);
            broker(test).ifPresent(kafka -> {
                BrokerIds.explain(kafka, test.getTestException());
                kafka.addReportTo(test.getTestException(), name, began);
            });
        }
    }

    @Override
    public void afterTestMethod(TestContext test) {
        afterTestExecution(test);
        throwStopFailure();
    }

    /** A cached context stops its broker when the JVM exits, which is too late to fail a test. */
    @Override
    public void afterTestClass(TestContext test) {
        if (!test.hasAttribute(BEGAN)) { // perhaps @BeforeAll has failed, which listeners are not told
            broker(test).flatMap(BrokerIds::hint).ifPresent(System.err::println);
        }
        throwStopFailure();
        broker(test).ifPresent(KBroker::verify);
    }

    private static void throwStopFailure() {
        RuntimeException failure = STOP_FAILURE.get();
        STOP_FAILURE.remove();
        if (failure != null) {
            throw failure;
        }
    }

    /** Loads no context, and leaves alone the tests that do not use this library. */
    private static Optional<KBroker> broker(TestContext test) {
        if (!TestContextAnnotationUtils.hasAnnotation(test.getTestClass(), EmbeddedKBroker.class)
                || !test.hasApplicationContext()) {
            return Optional.empty();
        }
        return Optional.of(test.getApplicationContext().getBean(KBrokerContextCustomizer.BEAN_NAME, KBroker.class));
    }
}
