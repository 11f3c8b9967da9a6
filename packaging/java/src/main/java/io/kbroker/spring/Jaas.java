package io.kbroker.spring;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;

/**
 * Gives the broker the logins of this JVM's JAAS configuration, which Spring's broker finds because it runs here.
 *
 * <p>It gets a copy of the server's sections. The original may be at a URL, have placeholders for system properties, or
 * name a listener that has been renamed.
 */
final class Jaas {
    private static final String PROPERTY = "java.security.auth.login.config";

    private Jaas() {}

    /** Returns a file with the JVM's sections, if it has any. The map gives their names by their new names. */
    static Optional<String> file(Map<String, String> sections) {
        // Without the property, the JVM would cache an empty configuration, and miss one that is set later.
        return Optional.ofNullable(System.getProperty(PROPERTY)).map(location -> {
            try {
                String text = text(Configuration.getConfiguration(), sections);
                return text.isEmpty() ? null : write(text);
            } catch (SecurityException unreadable) {
                return location; // the broker says what is wrong, if a listener has no sasl.jaas.config
            }
        });
    }

    private static String text(Configuration configuration, Map<String, String> sections) {
        var text = new StringBuilder();
        sections.forEach((name, original) -> {
            AppConfigurationEntry[] entries = configuration.getAppConfigurationEntry(original);
            if (entries != null) {
                text.append(quoted(name)).append(" {\n");
                for (AppConfigurationEntry entry : entries) {
                    text.append(entry.getLoginModuleName()).append(" required");
                    entry.getOptions().forEach((key, value) -> text.append(" " + quoted(key) + "=" + quoted(value)));
                    text.append(";\n");
                }
                text.append("};\n");
            }
        });
        return text.toString();
    }

    private static String quoted(Object value) {
        return '"' + value.toString().replaceAll("[\"\\\\\r\n]", "\\\\$0") + '"';
    }

    private static String write(String text) {
        try {
            Path file = Files.createTempFile("kbroker-", ".jaas"); // which only its owner can read
            file.toFile().deleteOnExit(); // a node reads it at every start
            return Files.writeString(file, text).toString();
        } catch (IOException error) {
            throw new UncheckedIOException("Cannot write the broker's JAAS file", error);
        }
    }
}
