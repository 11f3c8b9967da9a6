package io.kbroker;

/** The checker has found errors in the requests of clients. The message is its report. */
public final class CheckFailedException extends RuntimeException {
    private static final long serialVersionUID = 1;

    CheckFailedException(String message) {
        super(message);
    }
}
