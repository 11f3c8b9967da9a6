package io.kbroker.spring;

import io.kbroker.KBroker;
import io.kbroker.StartOptions;
import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.core.io.support.PropertiesLoaderUtils;

/** Translates the annotation into start options. The resolver replaces placeholders. */
record Attributes(EmbeddedKBroker annotation, UnaryOperator<String> resolver) {
    private static final int PORT_STEP = 10;

    StartOptions options() {
        StartOptions options = KBroker.builder().topics(topics());
        // Generated from here by packaging/generator.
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
        if (!annotation.seed().isEmpty()) {
            options.seed(resolver.apply(annotation.seed()));
        }
        if (!annotation.release().isEmpty()) {
            options.release(resolver.apply(annotation.release()));
        }
        if (annotation.count() != 1) {
            options.nodes(annotation.count());
        }
        Properties properties = brokerProperties();
        // Kafka 3.0 removed this key, but many tests still carry it, mostly beside `listeners`.
        String oldPort = (String) properties.remove("port");
        int port = firstPort();
        if (port == 0 && oldPort != null && !properties.containsKey("listeners")) {
            port = Integer.parseInt(oldPort.strip());
        }
        properties.forEach((key, value) -> options.setting((String) key, value));
        return port == 0 ? options : options.port(port);
    }

    /** Returns the topics, each as NAME:PARTITIONS and perhaps more. */
    List<String> topics() {
        return Arrays.stream(annotation.topics())
                .map(resolver)
                .map(topic -> topic.contains(":") ? topic : topic + ":" + annotation.partitions())
                .toList();
    }

    private int firstPort() {
        int[] ports = annotation.ports();
        if (Arrays.stream(ports).allMatch(port -> port == 0)) {
            return 0;
        }
        int[] possible = IntStream.range(0, annotation.count()).map(i -> ports[0] + PORT_STEP * i).toArray();
        if (ports[0] == 0 || !Arrays.equals(ports, possible)) {
            throw new IllegalArgumentException("@EmbeddedKBroker needs a port for each node, " + PORT_STEP
                    + " apart, or none. It has " + Arrays.toString(ports) + " for " + annotation.count() + ".");
        }
        return ports[0];
    }

    private Properties brokerProperties() {
        var properties = new Properties();
        properties.put("num.partitions", Integer.toString(annotation.partitions()));
        if (annotation.controlledShutdown()) {
            properties.put("controlled.shutdown.enable", "true");
        }
        String location = resolver.apply(annotation.brokerPropertiesLocation());
        try {
            if (!location.isBlank()) {
                PropertiesLoaderUtils.loadProperties(new DefaultResourceLoader().getResource(location))
                        .forEach((key, value) -> properties.put(key, resolver.apply((String) value)));
            }
            for (String line : annotation.brokerProperties()) {
                properties.load(new StringReader(resolver.apply(line)));
            }
        } catch (IOException error) {
            throw new UncheckedIOException("Cannot read the broker properties in " + location, error);
        }
        return properties;
    }
}
