import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.StringJoiner;
import java.util.regex.Pattern;

/**
 * Reads lines of a pattern, a replacement and texts, in hex. Prints for each text whether it
 * matches, the result of replaceAll and that of split.
 */
public class Patterns {
    public static void main(String[] arguments) {
        new BufferedReader(new InputStreamReader(System.in)).lines()
                .map(line -> Arrays.stream(line.split(",", -1)).map(Patterns::decode).toList())
                .map(Patterns::results)
                .forEach(System.out::println);
    }

    static String results(List<String> fields) {
        StringJoiner results = new StringJoiner(",");
        try {
            Pattern pattern = Pattern.compile(fields.get(0));
            for (String text : fields.subList(2, fields.size())) {
                results.add(encode(pattern.matcher(text).matches() ? "True" : "False"));
                results.add(encode(pattern.matcher(text).replaceAll(fields.get(1))));
                results.add(encode(String.join("/", pattern.split(text))));
            }
        } catch (RuntimeException error) {
            return "refused";
        }
        return results.toString();
    }

    static String decode(String hex) {
        return new String(HexFormat.of().parseHex(hex), StandardCharsets.UTF_8);
    }

    static String encode(String text) {
        return HexFormat.of().formatHex(text.getBytes(StandardCharsets.UTF_8));
    }
}
