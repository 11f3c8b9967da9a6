// Apache Kafka's tools, one after the other in one JVM (see compat/tool_process.py). A question is a
// line of tab-separated words, the main class and its arguments. The answer is the exit status and
// all that the tool has printed, in base64. If the first word is "<" and base64, that is the tool's
// standard input, and the answer has only its standard output.

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;

public final class Tools {
    /** Where a tool would end the JVM. */
    private static final class Ended extends Error {}

    /** With which the tool that runs now has ended first; null: it has not. Some catch Ended. */
    private static Integer status;

    /** The shutdown hooks of the tool that runs now. The console producer flushes in one. */
    private static final List<Runnable> hooks = new ArrayList<>();

    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        PrintStream answers = System.out;
        neverExit();
        // One stream for all tools: Scala keeps the System.out that it saw first.
        var said = new ByteArrayOutputStream();
        var stream = new PrintStream(said, true, StandardCharsets.UTF_8);
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            said.reset();
            System.setOut(stream);
            System.setErr(stream);
            status = null;
            String[] words = line.split("\t", -1);
            if (words[0].startsWith("<")) {
                System.setIn(new ByteArrayInputStream(Base64.getDecoder().decode(words[0].substring(1))));
                System.setErr(new PrintStream(OutputStream.nullOutputStream()));
                words = Arrays.copyOfRange(words, 1, words.length);
            }
            int returned = run(words);
            hooks.forEach(Runnable::run);
            hooks.clear();
            stream.flush();
            answers.println((status == null ? returned : status) + " " + Base64.getEncoder().encodeToString(said.toByteArray()));
            answers.flush();
        }
        Runtime.getRuntime().halt(0);
    }

    /** Tools call Kafka's Exit, which 4.4 has in another package than 4.3. */
    private static void neverExit() throws Exception {
        Class<?> exit;
        try {
            exit = Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException e) {
            exit = Class.forName("org.apache.kafka.common.utils.Exit");
        }
        for (Method method : exit.getMethods()) {
            if (method.getName().equals("setShutdownHookAdder")) {
                Class<?> adder = method.getParameterTypes()[0];
                method.invoke(null, Proxy.newProxyInstance(
                    adder.getClassLoader(), new Class<?>[] {adder}, (self, called, given) -> {
                        hooks.add((Runnable) given[1]);
                        return null;
                    }));
            }
            if (method.getName().equals("setExitProcedure")) {
                Class<?> procedure = method.getParameterTypes()[0];
                method.invoke(null, Proxy.newProxyInstance(
                    procedure.getClassLoader(), new Class<?>[] {procedure}, (self, called, given) -> {
                        if (status == null) {
                            status = (Integer) given[0];
                            if (given[1] != null) {
                                System.err.println(given[1]);
                            }
                            // Nobody would hear what it says from now on.
                            var nowhere = new PrintStream(OutputStream.nullOutputStream());
                            System.setOut(nowhere);
                            System.setErr(nowhere);
                        }
                        throw new Ended();
                    }));
            }
        }
    }

    private static int run(String[] words) throws Exception {
        try {
            Class.forName(words[0]).getMethod("main", String[].class)
                .invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            return 0;
        } catch (InvocationTargetException e) {
            e.getCause().printStackTrace();
            return 1;
        }
    }
}
