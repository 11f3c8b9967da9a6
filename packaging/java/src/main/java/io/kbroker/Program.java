package io.kbroker;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import java.util.function.UnaryOperator;

/** The kbroker executable, and where it was found. Nothing is ever downloaded. */
record Program(Path path, String origin) {
    static final String PROPERTY = "kbroker.program";
    static final String VARIABLE = "KBROKER_PROGRAM";

    static Program find() {
        return find(System::getProperty, System::getenv, Program.class.getClassLoader());
    }

    /** Looks at the settings, then for a platform jar, and then on the PATH. */
    static Program find(UnaryOperator<String> properties, UnaryOperator<String> environment, ClassLoader loader) {
        String platform = platform(properties.apply("os.name"), properties.apply("os.arch"));
        if (isSet(properties.apply(PROPERTY))) {
            return named(properties.apply(PROPERTY), "the system property " + PROPERTY, platform);
        }
        if (isSet(environment.apply(VARIABLE))) {
            return named(environment.apply(VARIABLE), VARIABLE, platform);
        }
        var jar = new PlatformJar(loader, platform);
        if (jar.exists()) {
            return new Program(jar.unpack(cache(properties, environment, platform)), "the jar kbroker-" + platform);
        }
        String search = environment.apply("PATH");
        for (String directory : isSet(search) ? search.split(File.pathSeparator) : new String[0]) {
            // Unlike Path, File accepts any text. The PATH of Windows may have quotes and wildcards.
            File file = new File(isWindows(platform) ? directory.replace("\"", "") : directory, fileName(platform));
            if (!directory.isEmpty() && file.isFile() && isExecutable(file.toPath())) {
                return new Program(file.toPath().toAbsolutePath(), "the PATH");
            }
        }
        throw new BrokerFailedException("The program kbroker was not found. " + advice(platform));
    }

    /** Says how to get a program that fits this library. */
    static String advice() {
        return advice(platform(System.getProperty("os.name"), System.getProperty("os.arch")));
    }

    private static String advice(String platform) {
        return """
                Do one of these:
                - Add the test dependency io.kbroker:kbroker-%s:%s, which `packaging/build DIR java` builds.
                - In a clone of kbroker, run `packaging/build DIR program`. Then set %s or the system property %s \
                to DIR/kbroker/kbroker.
                - In a clone of kbroker, run `pipx install .`, which puts kbroker on the PATH. \
                The PATH counts only without that dependency and those settings."""
                .formatted(platform, Version.LIBRARY, VARIABLE, PROPERTY);
    }

    static String platform(String system, String cpu) {
        String name = system.toLowerCase(Locale.ROOT).replace("mac os x", "macos").replaceAll("^windows.*", "windows");
        return name + "-" + (cpu.equals("amd64") ? "x86_64" : cpu);
    }

    static String fileName(String platform) {
        return isWindows(platform) ? "kbroker.exe" : "kbroker";
    }

    private static boolean isWindows(String platform) {
        return platform.startsWith("windows");
    }

    private static Program named(String name, String origin, String platform) {
        boolean lacksSuffix = isWindows(platform) && !name.toLowerCase(Locale.ROOT).endsWith(".exe");
        Path path = Path.of(lacksSuffix ? name + ".exe" : name).toAbsolutePath();
        if (!isExecutable(path)) {
            String advice = Obstacles.explain(path).orElse(advice(platform));
            throw new BrokerFailedException(path + " (from " + origin + ") is not an executable file. " + advice);
        }
        return new Program(path, origin);
    }

    private static Path cache(UnaryOperator<String> properties, UnaryOperator<String> environment, String platform) {
        String cache = environment.apply("XDG_CACHE_HOME");
        if (isSet(cache) && Path.of(cache).isAbsolute()) {
            return Path.of(cache, "kbroker");
        }
        if (isWindows(platform) && isSet(environment.apply("LOCALAPPDATA"))) {
            return Path.of(environment.apply("LOCALAPPDATA"), "kbroker");
        }
        // In a container, a user without an entry in /etc/passwd has "?" as user.home.
        String home = isSet(environment.apply("HOME")) ? environment.apply("HOME") : properties.apply("user.home");
        return Path.of(home, ".cache", "kbroker").toAbsolutePath();
    }

    private static boolean isSet(String value) {
        return value != null && !value.isEmpty();
    }

    private static boolean isExecutable(Path path) {
        return Files.isRegularFile(path) && Files.isExecutable(path);
    }

    @Override
    public String toString() {
        return path + " (from " + origin + ")";
    }
}
