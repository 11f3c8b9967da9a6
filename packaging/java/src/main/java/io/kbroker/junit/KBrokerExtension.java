package io.kbroker.junit;

import io.kbroker.KBroker;
import java.lang.reflect.Method;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.DynamicTestInvocationContext;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ExtensionContext.Store;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.ReflectiveInvocationContext;

/** Implements {@link KBrokerTest}. Each broker lives in the store of its scope, and JUnit closes it with that store. */
final class KBrokerExtension implements BeforeAllCallback, BeforeEachCallback, AfterTestExecutionCallback,
        AfterEachCallback, InvocationInterceptor, ParameterResolver {
    private static final Namespace NAMESPACE = Namespace.create(KBrokerExtension.class);
    private static final String IN_USE = "in use";

    @Override
    public void beforeAll(ExtensionContext context) {
        if (Declaration.of(context).scope() != Scope.TEST) {
            inject(context);
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        inject(context);
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == KBroker.class;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        if (context.getTestMethod().isEmpty() && Declaration.of(context).scope() == Scope.TEST) {
            throw new ParameterResolutionException(parameter.getDeclaringExecutable()
                    + " runs outside a test, but each test has its own broker. Take the KBroker in a @BeforeEach"
                    + " method, or use @KBrokerTest(scope = Scope.CLASS).");
        }
        return broker(context);
    }

    /** Reports before the {@code @AfterEach} methods, which often close the consumers that the report describes. */
    @Override
    public void afterTestExecution(ExtensionContext context) {
        context.getExecutionException().ifPresent(failure -> report(context, failure));
    }

    @Override
    public void afterEach(ExtensionContext context) {
        afterTestExecution(context);
    }

    @Override
    public void interceptBeforeAllMethod(
            Invocation<Void> invocation, ReflectiveInvocationContext<Method> method, ExtensionContext context)
            throws Throwable {
        proceed(invocation, context);
    }

    @Override
    public void interceptDynamicTest(
            Invocation<Void> invocation, DynamicTestInvocationContext test, ExtensionContext context) throws Throwable {
        proceed(invocation, context);
    }

    private static void proceed(Invocation<Void> invocation, ExtensionContext context) throws Throwable {
        try {
            invocation.proceed();
        } catch (Throwable failure) {
            report(context, failure);
            throw failure;
        }
    }

    private static void report(ExtensionContext context, Throwable failure) {
        String name = context.getTestMethod().map(Method::getName).orElse(context.getDisplayName());
        Optional.ofNullable(context.getStore(NAMESPACE).get(IN_USE, Use.class))
                .ifPresent(use -> use.kafka().addReportTo(failure, name, use.began()));
    }

    private static void inject(ExtensionContext context) {
        KBroker kafka = broker(context);
        var fields = new InjectedFields(kafka);
        Store store = context.getStore(NAMESPACE);
        store.put(IN_USE, new Use(kafka, Instant.now()));
        store.put(fields, new Cleanup(fields::restore));
        fields.inject(context, Declaration.of(context).scope());
    }

    private static KBroker broker(ExtensionContext context) {
        var declaration = Declaration.of(context);
        // A store also finds the keys of its parents, so the key names its owner.
        var key = List.of(declaration.owner().getUniqueId(), declaration.options());
        String name = declaration.owner().getTestMethod().map(Method::getName)
                .orElse(context.getRequiredTestClass().getSimpleName());
        return declaration.owner().getStore(NAMESPACE)
                .getOrComputeIfAbsent(key, absent -> new Running(declaration.options().startFor(name)), Running.class)
                .kafka();
    }

    /** Hides a broker from the store, which since JUnit 5.13 would close it. */
    private record Use(KBroker kafka, Instant began) {}

    // JUnit before 5.13 closes only a CloseableResource, and later versions warn unless it is AutoCloseable too.
    private record Running(KBroker kafka) implements Store.CloseableResource, AutoCloseable {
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

    private record Cleanup(Runnable action) implements Store.CloseableResource, AutoCloseable {
        @Override
        public void close() {
            action.run();
        }
    }
}
