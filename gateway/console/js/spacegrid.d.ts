/**
 * Watches a space: its existing entries, and then every change, once and in order within a partition.
 *
 * The watch connects when you iterate over it, and ends when you leave the loop or its signal aborts. When it
 * loses a member it tries the next, without end. It throws a {@link WatchError} if no retry can help.
 *
 * @param members HTTP addresses of one or more members, such as `http://127.0.0.1:7380`; or the address of
 * a unit's live route, such as `/live`, which takes none of the options that filter, widen or log in.
 * @typeParam T The type of the values. It is not checked.
 */
export function watch<T = unknown>(members: string | URL | readonly (string | URL)[], space: string, options?: WatchOptions): Watch<T>;

/**
 * Keeps the entries of a watch in a map, by key, and yields that same map after every change. It yields nothing
 * while a snapshot is under way. The watch must begin with a snapshot. A key that is not UTF-8 is its JSON text.
 */
export function mirror<T>(events: AsyncIterable<WatchEvent<T>>): AsyncGenerator<ReadonlyMap<string, T>, void>;

/** A watch. It can be iterated once. */
export interface Watch<T> extends AsyncIterable<WatchEvent<T>> {
  /**
   * A position at or before the last event that the loop has finished with, for the option `from`. A watch that
   * resumes there may repeat events. It is undefined while a snapshot is under way.
   */
  readonly cursor: string | undefined;
}

export interface WatchOptions {
  /** Where to begin: `snapshot` (the default), `now` or a cursor. */
  from?: string;
  /** A condition, such as `price < ?`. A change is reported if the entry matches before or after it. */
  where?: string;
  /** The values of the condition's placeholders. */
  args?: readonly unknown[];
  /** Fields that an entry must have, with equal values. */
  template?: Record<string, unknown>;
  /** Changes include the previous value. */
  before?: boolean;
  /** Claims and releases are reported too. */
  claims?: boolean;
  /** The snapshot is one moment of all partitions. */
  consistent?: boolean;
  /** The login for a secured grid: a token, or a user and a password. */
  token?: string;
  user?: string;
  password?: string;
  /** How many events a member may send ahead of the loop. Default: 1000. */
  credit?: number;
  /** How many milliseconds a member collects events for one message, up to 1000. Default: 10. */
  batchMs?: number;
  /** How many milliseconds a member has to answer a ping, which is sent that often. Default: 5000. */
  timeout?: number;
  /** Ends the loop, without an error. */
  signal?: AbortSignal;
  /** Called when the watch has started on a member, and whenever a connection fails. */
  onState?: (state: WatchState) => void;
  /** Parses messages. The default returns integers beyond 2^53 as BigInt, if JSON.parse has source text access. */
  parse?: (text: string) => unknown;
  /** The WebSocket class, for a runtime that has none. */
  WebSocket?: new (url: string, protocol: string) => object;
}

/** `member` is the address of the WebSocket. */
export type WatchState = { state: 'live'; member: string } | { state: 'reconnecting'; member: string; error: WatchError };

export type WatchEvent<T> = SnapshotEntry<T> | SnapshotEnd | Change<T> | Removal<T> | Reset;

/** Identifies an entry, and its version or change. */
export interface Position {
  /** A key that is not UTF-8 is an object with its bytes in base64. */
  key: string | Record<string, string>;
  partition: number;
  seq: number;
}

/** An entry that existed when the snapshot was taken. */
export interface SnapshotEntry<T> extends Position {
  op: 'snapshot';
  value: T;
}

/** The snapshot is complete. */
export interface SnapshotEnd {
  op: 'snapshot_end';
}

export interface ChangeOf<T> extends Position {
  /** The previous version. */
  previous?: number;
  /** The previous value, with the option `before`. */
  before?: T;
  /** The next event was applied atomically with this one. */
  more?: true;
}

/** The entry has a new value. `matched` means that it has entered the filter. */
export interface Change<T> extends ChangeOf<T> {
  op: 'written' | 'updated' | 'matched' | 'released';
  value: T;
}

/** The entry is gone, has left the filter, or is hidden by a claim. */
export interface Removal<T> extends ChangeOf<T> {
  op: 'removed' | 'unmatched' | 'claimed';
  cause?: 'deleted' | 'taken' | 'expired' | 'cleared' | 'exhausted';
}

/** Discard what you have of one partition, or of all if none is given. A snapshot follows. */
export interface Reset {
  op: 'reset';
  reason: string;
  partition?: number;
}

export class WatchError extends Error {
  private constructor();
  /** The name of an HTTP error, such as `SPACE_NOT_FOUND`; or `LOGIN_FAILED`, `BAD_MESSAGE`, `MESSAGE_TOO_LARGE` or `CONNECTION_LOST`. */
  name: string;
  /** The code of an HTTP error, such as `E2001`. */
  code?: string;
  hint?: string;
  /** True only for the errors that `onState` gets. */
  retryable: boolean;
}
