package io.kbroker.spring;

import io.kbroker.KBroker;
import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.time.Instant;
import java.util.Arrays;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.LifecycleMethodExecutionExceptionHandler;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;
import org.junit.platform.commons.support.AnnotationSupport;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.test.context.junit.jupiter.SpringExtension;
import org.springframework.util.function.SingletonSupplier;

/**
 * Resolves the parameters of the types KBroker and EmbeddedKafkaBroker. Like {@code @EmbeddedKafka}, it gives a class
 * without an application context a broker of its own, which {@code EmbeddedKafkaCondition.getBroker()} returns.
 */
final class EmbeddedKBrokerExtension implements BeforeAllCallback, BeforeEachCallback, AfterTestExecutionCallback,
        InvocationInterceptor, LifecycleMethodExecutionExceptionHandler, ParameterResolver {
    private static final Namespace NAMESPACE = Namespace.create(EmbeddedKBrokerExtension.class);

    @Override
    public void beforeAll(ExtensionContext context) {
        SpringKafkaTest.requireSupportedVersion(); // before Spring wraps this error in its own
        beforeEach(context);
    }

    /** Lends the broker again, because a parallel test has another thread than its class. */
    @Override
    public void beforeEach(ExtensionContext context) {
        if (!usesSpring(context)) {
            var loan = SpringKafkaTest.lend(own(context).adapter());
            context.getStore(NAMESPACE).put(loan, loan);
            context.getStore(NAMESPACE).put(Instant.class, Instant.now());
        }
    }

    /** Lends the broker to the initializers of fields, which can run before both callbacks. */
    @Override
    public <T> T interceptTestClassConstructor(
            Invocation<T> invocation, ReflectiveInvocationContext<Constructor<T>> constructor, ExtensionContext context)
            throws Throwable {
        if (usesSpring(context)) {
            return invocation.proceed();
        }
        var loan = SpringKafkaTest.lend(own(context).adapter());
        try (loan) {
            return invocation.proceed();
        }
    }

    @Override
    public void afterTestExecution(ExtensionContext context) {
        if (!usesSpring(context)) {
            String name = context.getRequiredTestMethod().getName();
            Instant began = context.getStore(NAMESPACE).get(Instant.class, Instant.class);
            context.getExecutionException().ifPresent(failure -> {
                BrokerIds.explain(own(context).kafka(), failure);
                own(context).kafka().addReportTo(failure, name, began);
            });
        }
    }

    /** Tests often create their topics in such a method. */
    @Override
    public void handleBeforeAllMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        if (!usesSpring(context)) {
            BrokerIds.explain(own(context).kafka(), failure);
        }
        throw failure;
    }

    @Override
    public void handleBeforeEachMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        handleBeforeAllMethodExecutionException(context, failure);
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        if (type != KBroker.class && !type.getName().equals(SpringKafkaTest.BROKER_TYPE)) {
            return false;
        }
        // Spring resolves the parameters of constructors and annotated ones, and two resolvers would be an error.
        return !usesSpring(context)
                || parameter.getDeclaringExecutable() instanceof Method
                        && parameter.getParameter().getAnnotations().length == 0;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        if (usesSpring(context)) {
            return SpringExtension.getApplicationContext(context).getBean(type);
        }
        return type == KBroker.class ? own(context).kafka() : own(context).adapter().obtain();
    }

    private static boolean usesSpring(ExtensionContext context) {
        return context.getTestClass().isPresent()
                && (AnnotationSupport.findRepeatableAnnotations(context.getTestClass(), ExtendWith.class).stream()
                                .flatMap(annotation -> Arrays.stream(annotation.value()))
                                .anyMatch(SpringExtension.class::isAssignableFrom)
                        || usesSpring(context.getParent().orElseThrow()));
    }

    /** Returns the broker of the nearest class with the annotation. */
    private static Own own(ExtensionContext context) {
        var annotation = AnnotatedElementUtils.findMergedAnnotation(
                context.getRequiredTestClass(), EmbeddedKBroker.class);
        if (annotation == null || context.getTestMethod().isPresent()) {
            return own(context.getParent().orElseThrow());
        }
        return context.getStore(NAMESPACE).getOrComputeIfAbsent(context.getUniqueId(), key -> {
            SpringKafkaTest.requireSupportedVersion();
            var attributes = new Attributes(annotation, new StandardEnvironment());
            KBroker kafka = attributes.options().start();
            return new Own(kafka, SingletonSupplier.of(() -> EmbeddedKafkaAdapter.of(kafka, attributes)));
        }, Own.class);
    }

    private record Own(KBroker kafka, SingletonSupplier<Object> adapter)
            implements Store.CloseableResource, AutoCloseable {
        @Override
        public void close() {
            try {
                kafka.close();
            } catch (RuntimeException error) {
                // JUnit would hide an exception behind "Failed to close extension context", but passes on an Error.
                throw new AssertionError(error.getMessage(), error);
            }
        }
    }
}
