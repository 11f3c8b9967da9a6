package io.kbroker;

import static io.kbroker.Runs.assertSays;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class LinkTest {
    private Path link;
    private Path program;

    @BeforeEach
    void writeProgram(@TempDir Path folder) throws IOException {
        link = folder.resolve("kbroker");
        program = Files.writeString(folder.resolve("program"), "").toRealPath();
    }

    @Test
    void aLinkToARemovedVersionIsReplaced() throws IOException {
        Files.createSymbolicLink(link, Path.of("removed"));
        Link.create(link, program);
        assertEquals(program, Files.readSymbolicLink(link));
    }

    @Test
    void aLinkThroughWhichTheProgramWasFoundStillLeadsToIt() throws IOException {
        Link.create(link, program);
        Link.create(link, link);
        assertEquals(program, Files.readSymbolicLink(link));
    }

    @Test
    void aProgramOfWindowsIsNamedAndNotLinked() throws IOException {
        Path exe = Files.move(program, program.resolveSibling("kbroker.exe"));
        assertSays("Run " + exe, assertThrows(IOException.class, () -> Link.create(link, exe)));
    }

    @Test
    void aFileOfTheUserIsKept() throws IOException {
        Files.writeString(link, "mine");
        assertSays("is not a link", assertThrows(IOException.class, () -> Link.create(link, program)));
        assertEquals("mine", Files.readString(link));
    }
}
