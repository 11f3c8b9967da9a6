package io.kbroker.junit;

/** Which tests share a broker. */
public enum Scope {
    /** Each test has its own. */
    TEST,
    /** The tests of a class, and of its nested classes, share one. */
    CLASS,
    /** All tests of the run that ask for the same options share one. */
    RUN
}
