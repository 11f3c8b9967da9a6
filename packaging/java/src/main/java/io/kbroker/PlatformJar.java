package io.kbroker;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.WRITE;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InputStream;
import java.nio.channels.FileChannel;
import java.nio.file.AccessDeniedException;
import java.nio.file.FileSystems;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.Comparator;
import java.util.List;
import java.util.concurrent.locks.LockSupport;

/**
 * The program as resources on the class path, as {@code platform-jar} packs it.
 *
 * <p>A jar has neither modes nor links, so an index lists them. Its first line names the contents. Each other line is
 * {@code file MODE PATH} or {@code link TARGET PATH}, separated by tabs. The links come last.
 */
final class PlatformJar {
    private static final int RENAME_ATTEMPTS_MAX = 300;
    private static final Duration RENAME_PAUSE = Duration.ofMillis(100);
    private static final boolean HAS_MODES =
            FileSystems.getDefault().supportedFileAttributeViews().contains("posix");

    private final ClassLoader loader;
    private final String fileName;
    private final String root;

    PlatformJar(ClassLoader loader, String platform) {
        this.loader = loader;
        this.fileName = Program.fileName(platform);
        this.root = "META-INF/kbroker/" + platform + "/";
    }

    boolean exists() {
        return loader.getResource(root + "index") != null;
    }

    /** Returns the executable in the cache, and unpacks it first unless some process has done so. */
    Path unpack(Path cache) {
        try (InputStream in = open("index")) {
            List<String> index = new String(in.readAllBytes(), UTF_8).lines().toList();
            Path directory = inside(cache, index.get(0));
            Path program = directory.resolve(fileName);
            if (!Files.exists(program)) {
                unpackOnce(index.subList(1, index.size()), directory, program);
            }
            return program;
        } catch (IOException error) {
            throw new BrokerFailedException("kbroker could not be unpacked into " + cache + ": " + error
                    + ". Set XDG_CACHE_HOME to a directory that you can write to.");
        }
    }

    private void unpackOnce(List<String> entries, Path directory, Path program) throws IOException {
        if (HAS_MODES) {
            Files.createDirectories(
                    directory.getParent(),
                    PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
        } else {
            Files.createDirectories(directory.getParent()); // a user's folders on Windows are private
        }
        // A file lock excludes only other processes. An interned string is shared by all class loaders of this one.
        synchronized (directory.toString().intern()) {
            try (var lock = FileChannel.open(Path.of(directory + ".lock"), CREATE, WRITE)) {
                lock.lock();
                if (Files.exists(program)) {
                    return;
                }
                Path partial = Path.of(directory + ".partial");
                delete(partial);
                for (String entry : entries) {
                    create(entry.split("\t", 3), partial);
                }
                delete(directory);
                rename(partial, directory);
            }
        }
    }

    /** Windows refuses to rename a directory while a virus scanner reads one of its new files. */
    private static void rename(Path source, Path target) throws IOException {
        for (int attempt = 1; ; attempt++) {
            try {
                Files.move(source, target, StandardCopyOption.ATOMIC_MOVE);
                return;
            } catch (AccessDeniedException denied) {
                if (HAS_MODES || attempt == RENAME_ATTEMPTS_MAX) {
                    throw denied;
                }
                LockSupport.parkNanos(RENAME_PAUSE.toNanos());
            }
        }
    }

    private void create(String[] entry, Path directory) throws IOException {
        Path path = inside(directory, entry[2]);
        Files.createDirectories(path.getParent());
        if (entry[0].equals("link")) {
            Files.createSymbolicLink(path, Path.of(entry[1]));
            return;
        }
        try (InputStream in = open("files/" + entry[2])) {
            Files.copy(in, path);
        }
        if (HAS_MODES) {
            Files.setPosixFilePermissions(path, PosixFilePermissions.fromString(entry[1]));
        }
    }

    private InputStream open(String name) throws IOException {
        InputStream in = loader.getResourceAsStream(root + name);
        if (in == null) {
            throw new FileNotFoundException("the jar lacks " + root + name);
        }
        return in;
    }

    private static Path inside(Path directory, String name) throws IOException {
        Path path = directory.resolve(name).normalize();
        if (!path.getParent().startsWith(directory.normalize())) {
            throw new IOException("the jar names " + name + ", which is outside " + directory);
        }
        return path;
    }

    private static void delete(Path directory) throws IOException {
        if (Files.exists(directory)) {
            try (var paths = Files.walk(directory)) {
                for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                    Files.delete(path);
                }
            }
        }
    }
}
