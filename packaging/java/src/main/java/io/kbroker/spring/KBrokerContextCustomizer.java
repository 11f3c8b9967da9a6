package io.kbroker.spring;

import io.kbroker.KBroker;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.event.BeforeTestMethodEvent;

/** Gives a context its broker. It is part of the key of Spring's context cache, so equal annotations share both. */
record KBrokerContextCustomizer(EmbeddedKBroker annotation) implements ContextCustomizer {
    static final String BEAN_NAME = "kbroker";

    @Override
    public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
        ApplicationContext parent = context.getParent();
        boolean isInherited = parent != null && parent.containsBean(BEAN_NAME);
        KBroker kafka = isInherited ? parent.getBean(BEAN_NAME, KBroker.class) : start(context);
        // Spring's broker sets system properties. These have the same precedence, but no other context sees them.
        var source = new MapPropertySource(BEAN_NAME, properties(kafka));
        var sources = context.getEnvironment().getPropertySources();
        if (sources.contains(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)) {
            sources.addBefore(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME, source);
        } else {
            sources.addFirst(source);
        }
    }

    private KBroker start(ConfigurableApplicationContext context) {
        SpringKafkaTest.requireSupportedVersion();
        var attributes = new Attributes(annotation, context.getEnvironment());
        KBroker kafka = attributes.options().start();
        var beans = (DefaultSingletonBeanRegistry) context.getBeanFactory();
        var hasRunATest = new AtomicBoolean();
        context.addApplicationListener(event -> {
            if (event instanceof BeforeTestMethodEvent) {
                hasRunATest.set(true);
            }
        });
        // Beans are destroyed in reverse order, so the broker outlives its clients. A failed refresh destroys it too.
        beans.registerDisposableBean(BEAN_NAME, () -> {
            if (!hasRunATest.get()) { // the context or @BeforeAll has failed, and gets no report
                BrokerIds.hint(kafka).ifPresent(System.err::println);
            }
            KBrokerTestExecutionListener.close(kafka);
        });
        beans.registerSingleton(BEAN_NAME, kafka);
        if (SpringKafkaTest.IS_PRESENT) {
            beans.registerSingleton("embeddedKafka", EmbeddedKafkaAdapter.of(kafka, attributes));
        }
        return kafka;
    }

    private Map<String, Object> properties(KBroker kafka) {
        var properties = new LinkedHashMap<String, Object>();
        Map<String, Object> client = kafka.clientProperties();
        client.remove("bootstrap.servers");
        if (annotation.registry()) {
            client.put("schema.registry.url", kafka.registryUrl());
            String login = System.getenv().getOrDefault("KBROKER_REGISTRY_LOGIN", "").replaceFirst("[\r\n]+$", "");
            if (!login.isEmpty()) {
                client.put("basic.auth.credentials.source", "USER_INFO");
                client.put("basic.auth.user.info", login);
            }
        }
        client.forEach((key, value) -> properties.put("spring.kafka.properties." + key, value));
        properties.put("spring.embedded.kafka.brokers", kafka.bootstrap());
        String name = annotation.bootstrapServersProperty();
        properties.put(name.isBlank() ? "spring.kafka.bootstrap-servers" : name, kafka.bootstrap());
        return properties;
    }
}
