package io.kbroker;

import java.util.List;

/** A fault that is, or was, in force. Closing it removes it, so it can be the resource of a {@code try}. */
public final class Rule implements AutoCloseable {
    private final Faults faults;
    private final int id;

    private Rule(Caller kafka, int id) {
        this.faults = new Faults(kafka);
        this.id = id;
    }

    static Rule of(Caller kafka, RuleState state) {
        return new Rule(kafka, state.id());
    }

    static List<Rule> of(Caller kafka, List<RuleState> states) {
        return states.stream().map(state -> of(kafka, state)).toList();
    }

    /** Returns the id by which {@link Request#faults} names this rule. */
    public int id() {
        return id;
    }

    /** Returns how many requests the rule has hit so far. */
    public int hits() {
        return state().hits();
    }

    /** Returns all fields of the rule, as they are now. */
    public RuleState state() {
        return faults.get(this);
    }

    /** Lets the requests go on that the rule holds. */
    public void release() {
        faults.release(this);
    }

    /** Removes the rule, if it is still active. */
    public void remove() {
        faults.remove(this);
    }

    @Override
    public void close() {
        remove();
    }

    @Override
    public String toString() {
        return "fault rule " + id;
    }
}
