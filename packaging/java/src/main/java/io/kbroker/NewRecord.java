package io.kbroker;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/**
 * A record to write. Strings are written as UTF-8, and maps, lists and Java records as JSON. If the registry has a
 * subject for the topic, JSON is encoded with it, unless the record is raw. The timestamp is in milliseconds since the
 * Unix epoch.
 */
public final class NewRecord extends Arguments<NewRecord> implements NewEntry {
    private final List<List<Object>> headers = new ArrayList<>();

    private NewRecord() {}

    /** Returns a record with this value. */
    public static NewRecord of(String value) {
        return new NewRecord().value(value);
    }

    /** Returns a record with this value. */
    public static NewRecord of(byte[] value) {
        return new NewRecord().value(value);
    }

    /** Returns a record with this value as JSON. */
    public static NewRecord of(Map<?, ?> value) {
        return new NewRecord().value(value);
    }

    /** Returns a record with this value as JSON. */
    public static NewRecord of(List<?> value) {
        return new NewRecord().value(value);
    }

    /** Returns a record with this value as JSON. */
    public static NewRecord of(Record value) {
        return new NewRecord().value(value);
    }

    /** Returns a record without a value. */
    public static NewRecord tombstone() {
        return new NewRecord().set("value", null);
    }

    /** Adds a header. */
    public NewRecord header(String name, String value) {
        headers.add(Arrays.asList(name, value));
        return set("headers", headers);
    }

    /** Adds a header. */
    public NewRecord header(String name, byte[] value) {
        headers.add(Arrays.asList(name, value));
        return set("headers", headers);
    }

    // Generated from here by packaging/generator.
    public NewRecord value(byte[] value) { return set("value", value); }

    public NewRecord value(String value) { return set("value", value); }

    public NewRecord value(Map<?, ?> value) { return set("value", Json.text(value)); }

    public NewRecord value(List<?> value) { return set("value", Json.text(value)); }

    public NewRecord value(Record value) { return set("value", Json.text(value)); }

    public NewRecord key(byte[] key) { return set("key", key); }

    public NewRecord key(String key) { return set("key", key); }

    public NewRecord key(Map<?, ?> key) { return set("key", Json.text(key)); }

    public NewRecord key(List<?> key) { return set("key", Json.text(key)); }

    public NewRecord key(Record key) { return set("key", Json.text(key)); }

    public NewRecord partition(int partition) { return set("partition", partition); }

    public NewRecord timestamp(long timestamp) { return set("timestamp", timestamp); }

    public NewRecord keySubject(String keySubject) { return set("key_subject", keySubject); }

    public NewRecord keyVersion(int keyVersion) { return set("key_version", keyVersion); }

    public NewRecord keyMessage(String keyMessage) { return set("key_message", keyMessage); }

    public NewRecord valueSubject(String valueSubject) { return set("value_subject", valueSubject); }

    public NewRecord valueVersion(int valueVersion) { return set("value_version", valueVersion); }

    public NewRecord valueMessage(String valueMessage) { return set("value_message", valueMessage); }

    public NewRecord decimals(String decimals) { return set("decimals", decimals); }

    public NewRecord skipRules(boolean skipRules) { return set("skip_rules", skipRules); }

    public NewRecord raw(boolean raw) { return set("raw", raw); }
    // Generated up to here.
}
