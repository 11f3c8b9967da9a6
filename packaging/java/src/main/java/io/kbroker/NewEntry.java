package io.kbroker;

/**
 * Something that {@code produce} can write: a {@link NewRecord}, a {@link NewGap}, a {@link NewTransaction} or a
 * {@link NewBatch}.
 */
public interface NewEntry {}
