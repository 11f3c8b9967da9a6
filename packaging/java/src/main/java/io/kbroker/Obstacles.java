package io.kbroker;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.file.attribute.PosixFilePermission.OTHERS_EXECUTE;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.regex.Pattern;

/** Finds out why Linux cannot run an executable file. Its own errors say only "not found" or "denied". */
final class Obstacles {
    private static final String INTERPRETER = "_internal/python"; // the packaged program is a script that starts it
    private static final int HEAD_BYTES = 4096; // an ELF file names its loader this early
    private static final Pattern GLIBC_LOADER = Pattern.compile("(?s).ELF.*?(/lib[\\w/]*/ld-linux[\\w.-]+)");

    private Obstacles() {}

    /** Returns the cause and what helps, if a cause is known. */
    static Optional<String> explain(Path program) {
        if (!System.getProperty("os.name").equals("Linux") || !Files.isRegularFile(program)) {
            return Optional.empty();
        }
        try {
            if (Files.getPosixFilePermissions(program).contains(OTHERS_EXECUTE) && !Files.isExecutable(program)) {
                return Optional.of("Its file system is mounted with noexec. If it comes from a jar, set XDG_CACHE_HOME "
                        + "to a directory on another file system. Otherwise, move its whole folder there.");
            }
            var loader = GLIBC_LOADER.matcher(head(program.toRealPath().resolveSibling(INTERPRETER)));
            if (loader.lookingAt() && !Files.exists(Path.of(loader.group(1)))) {
                return Optional.of("It needs glibc, but this system has no " + loader.group(1) + ", as on Alpine. "
                        + "Use an image with glibc, such as eclipse-temurin:25. Or install kbroker with pip, as its "
                        + "docs/platforms.md describes, and set " + Program.VARIABLE + " to its path.");
            }
            return Optional.empty();
        } catch (IOException unreadable) {
            return Optional.empty(); // the caller reports the error of the start
        }
    }

    private static String head(Path file) throws IOException {
        try (InputStream in = Files.newInputStream(file)) {
            return new String(in.readNBytes(HEAD_BYTES), ISO_8859_1);
        }
    }
}
