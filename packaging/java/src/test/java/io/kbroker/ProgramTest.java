package io.kbroker;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ProgramTest {
    private static final String INDEX = """
            1.0-abc
            file\trwxr-xr-x\tkbroker
            file\trw-r--r--\tlib/a b.so
            link\tlib/a b.so\tshort.so
            """;

    final Map<String, String> properties = new HashMap<>(Map.of("os.name", "Mac OS X", "os.arch", "aarch64"));
    final Map<String, String> environment = new HashMap<>();

    @TempDir
    Path home;

    @BeforeEach
    void setHome() {
        environment.put("HOME", home.toString());
    }

    private Path find() {
        try (var loader = new URLClassLoader(new URL[] {URI.create("file:" + home + "/classes/").toURL()}, null)) {
            return Program.find(properties::get, environment::get, loader).path();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private Path write(String name, String text) throws IOException {
        Files.createDirectories(home.resolve(name).getParent());
        return Files.writeString(home.resolve(name), text);
    }

    private Path executable(String name) throws IOException {
        return Files.setPosixFilePermissions(write(name, ""), PosixFilePermissions.fromString("rwx------"));
    }

    private void addJar(String index) throws IOException {
        String root = "classes/META-INF/kbroker/macos-aarch64/";
        write(root + "index", index);
        write(root + "files/kbroker", "program");
        write(root + "files/lib/a b.so", "library");
    }

    private static String mode(Path path) throws IOException {
        return PosixFilePermissions.toString(Files.getPosixFilePermissions(path));
    }

    @Test
    void thePropertyBeatsTheVariableWhichBeatsTheJarWhichBeatsThePath() throws IOException {
        write("plain/kbroker", "not executable");
        environment.put("PATH", home + "/plain::" + home + "/bin");
        environment.put("KBROKER_PROGRAM", "");
        assertEquals(executable("bin/kbroker"), find());
        addJar(INDEX);
        assertEquals(home.resolve(".cache/kbroker/1.0-abc/kbroker"), find());
        environment.put("KBROKER_PROGRAM", executable("variable").toString());
        assertEquals(home.resolve("variable"), find());
        properties.put("kbroker.program", executable("property").toString());
        assertEquals(home.resolve("property"), find());
    }

    @Test
    void aMissingProgramNamesTheJarOfThePlatform() {
        properties.putAll(Map.of("os.name", "Linux", "os.arch", "amd64"));
        assertSays("io.kbroker:kbroker-linux-x86_64:", assertThrows(BrokerFailedException.class, this::find));
    }

    @Test
    void aWrongSettingIsAnErrorEvenIfThereIsAJar() throws IOException {
        addJar(INDEX);
        environment.put("KBROKER_PROGRAM", home.toString());
        assertSays("(from KBROKER_PROGRAM) is not", assertThrows(BrokerFailedException.class, this::find));
    }

    @Test
    void onWindowsTheProgramIsAnExeAndIsUnpackedIntoLocalAppData() throws IOException {
        properties.putAll(Map.of("os.name", "Windows Server 2022", "os.arch", "amd64"));
        executable("bin/kbroker");
        environment.putAll(Map.of("PATH", "\"" + home + "/bin\"", "LOCALAPPDATA", home + "/local"));
        assertEquals(executable("bin/kbroker.exe"), find());
        write("classes/META-INF/kbroker/windows-x86_64/index", "1.0-abc\nfile\trwxr-xr-x\tkbroker.exe\n");
        write("classes/META-INF/kbroker/windows-x86_64/files/kbroker.exe", "program");
        assertEquals(home.resolve("local/kbroker/1.0-abc/kbroker.exe"), find());
        environment.put("KBROKER_PROGRAM", home + "/bin/kbroker");
        assertEquals(home.resolve("bin/kbroker.exe"), find());
    }

    @Test
    void unpackingKeepsModesAndLinksAndHappensOnce() throws IOException {
        addJar(INDEX);
        environment.put("XDG_CACHE_HOME", home + "/xdg");
        Path directory = find().getParent();
        assertEquals(home.resolve("xdg/kbroker/1.0-abc"), directory);
        assertEquals("rwx------", mode(directory.getParent()));
        assertEquals("rwxr-xr-x", mode(directory.resolve("kbroker")));
        assertEquals("rw-r--r--", mode(directory.resolve("lib/a b.so")));
        assertEquals(Path.of("lib/a b.so"), Files.readSymbolicLink(directory.resolve("short.so")));
        Files.writeString(directory.resolve("kbroker"), "kept");
        assertEquals("kept", Files.readString(find()));
    }

    @Test
    void threadsUnpackTogetherOverTheRemainsOfACrash() throws Exception {
        addJar(INDEX);
        write(".cache/kbroker/1.0-abc.partial/kbroker", "half");
        write(".cache/kbroker/1.0-abc/leftover", "");
        var threads = Executors.newCachedThreadPool();
        Callable<String> read = () -> Files.readString(find().resolveSibling("short.so"));
        for (var result : threads.invokeAll(Stream.generate(() -> read).limit(8).toList())) {
            assertEquals("library", result.get());
        }
        threads.shutdown();
    }

    @Test
    void aDamagedJarLeavesNoProgram() throws IOException {
        addJar(INDEX + "file\trw-r--r--\tabsent\n");
        assertSays("lacks", assertThrows(BrokerFailedException.class, this::find));
        addJar(INDEX + "link\tkbroker\t../other\n");
        assertSays("outside", assertThrows(BrokerFailedException.class, this::find));
        assertFalse(Files.exists(home.resolve(".cache/kbroker/1.0-abc")));
    }
}
