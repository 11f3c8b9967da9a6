package io.kbroker;

/** A wait timed out. The message says what is missing. */
public final class WaitTimeoutException extends ControlException {
    private static final long serialVersionUID = 1;

    WaitTimeoutException(String message) {
        super(message);
    }
}
