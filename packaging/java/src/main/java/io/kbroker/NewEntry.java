package io.kbroker;

/** Something that {@code produce} can write: a {@link NewRecord}, a {@link NewGap} or a {@link NewTransaction}. */
public interface NewEntry {}
