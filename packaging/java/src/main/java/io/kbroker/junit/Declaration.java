package io.kbroker.junit;

import io.kbroker.KBroker;
import io.kbroker.StartOptions;
import java.lang.reflect.AnnotatedElement;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.platform.commons.support.AnnotationSupport;

/** The broker that the annotations around a test or class ask for, and the context that will stop it. */
record Declaration(StartOptions options, Scope scope, ExtensionContext owner) {
    static Declaration of(ExtensionContext context) {
        Deque<KBrokerTest> farthestFirst = new ArrayDeque<>();
        ExtensionContext nearest = null;
        for (var each = context; each != null; each = each.getParent().orElse(null)) {
            for (var element = each.getElement(); element.isPresent(); element = superclass(element.get())) {
                AnnotationSupport.findAnnotation(element, KBrokerTest.class).ifPresent(farthestFirst::addFirst);
            }
            if (nearest == null && !farthestFirst.isEmpty()) {
                nearest = each;
            }
        }
        StartOptions options = KBroker.builder();
        farthestFirst.forEach(annotation -> apply(annotation, options));
        Scope scope = farthestFirst.getLast().scope();
        ExtensionContext owner = switch (scope) {
            case TEST -> context;
            case CLASS -> classOf(nearest);
            case RUN -> context.getRoot();
        };
        return new Declaration(options, scope, owner);
    }

    private static Optional<AnnotatedElement> superclass(AnnotatedElement element) {
        return Optional.ofNullable(element instanceof Class<?> type ? type.getSuperclass() : null);
    }

    private static ExtensionContext classOf(ExtensionContext context) {
        return context.getTestMethod().isPresent() ? classOf(context.getParent().orElseThrow()) : context;
    }

    private static void apply(KBrokerTest annotation, StartOptions options) {
        // Generated from here by packaging/generator.
        if (annotation.nodes() != -1) {
            options.nodes(annotation.nodes());
        }
        if (annotation.topics().length > 0) {
            options.topics(annotation.topics());
        }
        if (annotation.settings().length > 0) {
            options.settings(pairs(annotation.settings()));
        }
        if (annotation.port() != -1) {
            options.port(annotation.port());
        }
        if (!annotation.seed().isEmpty()) {
            options.seed(annotation.seed());
        }
        if (annotation.secure()) {
            options.secure(annotation.secure());
        }
        if (annotation.registry()) {
            options.registry(annotation.registry());
        }
        if (!annotation.release().isEmpty()) {
            options.release(annotation.release());
        }
        if (annotation.check()) {
            options.check(annotation.check());
        }
        if (annotation.allow().length > 0) {
            options.allow(annotation.allow());
        }
        if (annotation.chaos() != -1) {
            options.chaos(annotation.chaos());
        }
        if (annotation.nodeIds().length > 0) {
            options.nodeIds(annotation.nodeIds());
        }
        if (!annotation.host().isEmpty()) {
            options.host(annotation.host());
        }
        // Generated up to here.
    }

    private static Map<String, String> pairs(String[] texts) {
        var pairs = new LinkedHashMap<String, String>();
        for (String text : texts) {
            String[] parts = text.split("=", 2);
            if (parts.length < 2) {
                throw new ExtensionConfigurationException("@KBrokerTest needs KEY=VALUE, not \"" + text + "\".");
            }
            pairs.put(parts[0].strip(), parts[1].strip());
        }
        return pairs;
    }
}
