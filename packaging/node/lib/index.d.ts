/// <reference types="node" />
/// <reference lib="esnext.disposable" />
import type { BrokerOptions, Operations } from "./generated/types.js";

export type * from "./generated/types.js";

/** A key, a value or a header. A string is written as UTF-8. */
export type Bytes = string | Uint8Array;

/** Milliseconds, or numbers with units, such as "8d" or "1h30m". */
export type Duration = number | `${number}${"" | `${"d" | "h" | "m" | "s"}${string}`}${"ms" | "s" | "m" | "h" | "d"}`;

/** The users of a secure broker. Only admin has rights until you add ACLs. */
export type User = "admin" | "alice" | "bob";

export interface StartOptions extends BrokerOptions {
  /** the program kbroker to run, instead of that of KBROKER_PROGRAM, the platform package or the PATH */
  program?: string | undefined;
}

/** The argument of a test function of node:test or Vitest. */
export type TestContext = { after(hook: () => unknown): void } | { onTestFinished(hook: () => Promise<void>): void };

/** Start a broker or cluster. Close it yourself, or declare it with `await using`. */
export function startBroker(options?: StartOptions): Promise<Broker>;
/** Start a broker or cluster that is closed after the test. A failed test shows its report. */
export function startBroker(test: TestContext, options?: StartOptions): Promise<Broker>;

/** Call a function with a fresh broker, and close that. If the function throws, its error gets the report. */
export function withBroker<T>(body: (kafka: Broker) => T): Promise<Awaited<T>>;
export function withBroker<T>(options: StartOptions, body: (kafka: Broker) => T): Promise<Awaited<T>>;

/** Show the report of a shared broker after this test, if the test has failed. */
export function reportOnFailure(test: TestContext, kafka: Broker): void;

/** A running broker or cluster. */
export interface Broker extends Operations, AsyncDisposable {
  /** bootstrap.servers: each node's HOST:PORT, with commas between them */
  readonly bootstrap: string;
  /** each node's HOST:PORT */
  readonly brokers: string[];
  /** ordered by id; those of a cluster count from 1 */
  readonly nodes: BrokerNode[];
  /** the URL of the schema registry, with the option `registry` */
  readonly registryUrl: string | undefined;
  /** Return the address and any login, as the argument of `new Kafka()`. */
  clientSettings(client: "kafkajs", user?: User): KafkaJSSettings;
  /** Return the address and any login, as a client's properties. */
  clientSettings(client: "librdkafka" | "java" | "kafka-python", user?: User): Record<string, string>;
  /** Return what any client needs to reach a secure broker. `ca` is a certificate as PEM. */
  credentials(user?: User): { ca: string; mechanism: string; username: string; password: string };
  /**
   * Describe the last errors, the topics, the groups and the log. It is empty if there is nothing but topics.
   * With the name of a failed test, always list the topics, and keep the data in KBROKER_TEST_KEEP_DIR if that is set.
   * On a shared broker, pass the `Date.now()` of the test's start, so that what has happened since comes first.
   */
  report(failedTest?: string, beganMs?: number): Promise<string>;
  /** End the broker and delete its data. Rejects if it has failed, or its check has. Later calls do nothing. */
  close(): Promise<void>;
}

export interface KafkaJSSettings {
  brokers: string[];
  ssl?: { ca: string };
  sasl?: { mechanism: "scram-sha-256"; username: string; password: string };
}

/** One node of a cluster. It keeps its address and its data across restarts. */
export interface BrokerNode {
  readonly id: number;
  /** HOST:PORT */
  readonly bootstrap: string;
  /** Shut the node down cleanly. */
  stop(): Promise<void>;
  /** Crash the node. */
  kill(): Promise<void>;
  /** Start the node again after `stop` or `kill`. */
  start(): Promise<void>;
  /** Make the node hang. */
  pause(): Promise<void>;
  /** Let the node continue after `pause`. */
  resume(): Promise<void>;
}

/** A fault that has been added. With `await using`, it is removed at the end of the block. */
export interface Rule extends AsyncDisposable {
  readonly id: number;
  /** Return the number of requests that it has hit so far, on all nodes together. */
  hits(): Promise<number>;
  /** Let the requests go on that a rule with `hold` holds. */
  release(): Promise<void>;
  remove(): Promise<void>;
}

/** The base of all errors of this library. */
export class KBrokerError extends Error {
  /** The name of the class, or of a kind of error that has no class here. */
  readonly kind: string;
}
/** An operation could not be carried out. */
export class ControlError extends KBrokerError {}
/** An argument was refused. Nothing has changed. */
export class InvalidArgument extends ControlError {}
/** A condition was not met in time. The message says what is missing. */
export class WaitTimeout extends ControlError {}
/** A broker did not start, or failed while it ran. */
export class BrokerFailed extends KBrokerError {}
/** A broker with the option `check` has seen mistakes of its clients. */
export class CheckFailed extends KBrokerError {}
/** The program kbroker is missing, does not fit, or has ended. */
export class HostFailed extends KBrokerError {}
