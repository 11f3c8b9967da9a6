package io.kbroker.junit;

import io.kbroker.KBroker;
import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestInstances;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ModifierSupport;
import org.junit.platform.commons.support.ReflectionSupport;

/**
 * Lends a broker to the fields of one test or class. A field that the test has assigned itself is left alone.
 *
 * <p>Parallel tests can share a field: a static one, or that of a shared instance. They must then agree on its broker.
 */
final class InjectedFields {
    private static final List<Loan> LOANS = new ArrayList<>(); // oldest first; also the lock

    private final KBroker kafka;

    InjectedFields(KBroker kafka) {
        this.kafka = kafka;
    }

    void inject(ExtensionContext context, Scope scope) {
        synchronized (LOANS) {
            for (Object instance : context.getTestInstances().map(TestInstances::getAllInstances).orElse(List.of())) {
                for (Field field : fields(instance.getClass(), false)) {
                    lend(field, instance, context);
                }
            }
            for (Field field : fields(context.getRequiredTestClass(), true)) {
                if (context.getTestMethod().isEmpty()) {
                    lend(field, null, context);
                } else if (scope == Scope.TEST && read(field, null) == null) {
                    throw new ExtensionConfigurationException("Each test has its own broker, so " + name(field)
                            + " cannot be static. Remove static, or use @KBrokerTest(scope = Scope.CLASS).");
                }
            }
        }
    }

    /** Gives each field the broker of its other loans, or null. */
    void restore() {
        synchronized (LOANS) {
            for (Loan own : LOANS.stream().filter(loan -> loan.lender == this).toList()) {
                LOANS.removeIf(loan -> loan == own);
                Loan other = latest(own.field, own.instance);
                write(own.field, own.instance, other == null ? null : other.lender.kafka);
            }
        }
    }

    private void lend(Field field, Object instance, ExtensionContext context) {
        Loan other = latest(field, instance);
        if (other == null && read(field, instance) != null) {
            return;
        }
        if (other != null && other.lender.kafka != kafka && !context.getUniqueId().startsWith(other.borrower + "/")) {
            throw new ExtensionConfigurationException("Tests with different brokers run in parallel and share "
                    + name(field) + ". Take the KBroker as a parameter instead.");
        }
        write(field, instance, kafka);
        LOANS.add(new Loan(field, instance, this, context.getUniqueId()));
    }

    private static Loan latest(Field field, Object instance) {
        return LOANS.stream()
                .filter(loan -> loan.field.equals(field) && loan.instance == instance)
                .reduce(null, (earlier, later) -> later);
    }

    private static List<Field> fields(Class<?> type, boolean isStatic) {
        return ReflectionSupport.findFields(
                type,
                field -> field.getType() == KBroker.class
                        && ModifierSupport.isNotFinal(field)
                        && ModifierSupport.isStatic(field) == isStatic,
                HierarchyTraversalMode.TOP_DOWN);
    }

    private static Object read(Field field, Object instance) {
        try {
            field.setAccessible(true);
            return field.get(instance);
        } catch (IllegalAccessException error) {
            throw new ExtensionConfigurationException("Cannot read " + name(field), error);
        }
    }

    private static void write(Field field, Object instance, KBroker value) {
        try {
            field.setAccessible(true);
            field.set(instance, value);
        } catch (IllegalAccessException error) {
            throw new ExtensionConfigurationException("Cannot set " + name(field), error);
        }
    }

    private static String name(Field field) {
        return "the field " + field.getDeclaringClass().getSimpleName() + "." + field.getName();
    }

    private record Loan(Field field, Object instance, InjectedFields lender, String borrower) {}
}
