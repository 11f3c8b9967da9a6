package io.kbroker;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;

/**
 * Creates {@code ./kbroker}, a symbolic link to the program that the tests use.
 *
 * <p>It does not run the program, because Maven and Gradle would stand between it and its signals and exit status.
 */
public final class Link {
    private Link() {}

    /** Creates the link in the working directory, in place of an earlier one. */
    public static void main(String[] arguments) throws IOException {
        Program program = Program.find();
        var obstacle = Obstacles.explain(program.path());
        if (obstacle.isPresent()) {
            throw new IOException(program + " cannot run. " + obstacle.get());
        }
        create(Path.of("kbroker").toAbsolutePath(), program.path());
        System.out.println("./kbroker now runs " + program);
    }

    static void create(Path link, Path program) throws IOException {
        Path target = program.toRealPath(); // first, because it may have been found through the link
        if (target.toString().endsWith(".exe")) {
            throw new IOException("Windows cannot run the program through a link. Run " + target + " itself.");
        }
        if (Files.isSymbolicLink(link)) {
            Files.delete(link);
        } else if (Files.exists(link, LinkOption.NOFOLLOW_LINKS)) {
            throw new IOException(link + " exists and is not a link. Move it away, or run " + target + " itself.");
        }
        Files.createSymbolicLink(link, target);
    }
}
