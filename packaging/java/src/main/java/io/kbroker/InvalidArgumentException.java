package io.kbroker;

/** An argument is wrong. Nothing has changed. */
public final class InvalidArgumentException extends ControlException {
    private static final long serialVersionUID = 1;

    InvalidArgumentException(String message) {
        super(message);
    }
}
