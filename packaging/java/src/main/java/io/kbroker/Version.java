package io.kbroker;

import java.util.Arrays;
import java.util.regex.Pattern;

/** The version of this library, which is that of the oldest program that it can use. */
final class Version {
    // Generated from here by packaging/generator.
    static final String LIBRARY = "0.26.0";
    // Generated up to here.

    private static final Pattern NUMBERS = Pattern.compile("\\d{1,9}(\\.\\d{1,9})*");

    private Version() {}

    /** Compares the leading numbers, so that 0.10.0 is later than 0.9.0, and 1.0.0rc1 counts as 1.0.0. */
    static boolean isAtLeast(String version, String oldest) {
        return Arrays.compare(numbers(version), numbers(oldest)) >= 0;
    }

    private static int[] numbers(String version) {
        var matcher = NUMBERS.matcher(version);
        return matcher.lookingAt()
                ? Arrays.stream(matcher.group().split("\\.")).mapToInt(Integer::parseInt).toArray()
                : new int[0];
    }
}
