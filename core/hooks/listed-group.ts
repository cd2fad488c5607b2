/**
 * A group at an external broker for a stream that merges. The merge reads all partitions itself, so the group assigns no work. It
 * keeps other apps out, and has a copy of the position: for the broker's tools, and for an ensemble that has none.
 */

/** @internal A topic as its broker knows it. */
export interface TopicAddress {
  readonly cluster: string;
  /** With any prefix. */
  readonly name: string;
  readonly topicId: string;
  readonly partitions: number;
}

/** @internal */
export interface ListedOffset {
  readonly partition: number;
  readonly offset: number;
  /** False if a move, a tool or another program has set it. */
  readonly isOurs: boolean;
  /** Its app still runs, or has not stopped cleanly. So that app's state may have later events. */
  readonly mayLag?: boolean;
}

/** @internal */
export interface ListedReader {
  /** Its inputs on the group's cluster. */
  inputs(): readonly TopicAddress[];
  /** By input and partition, the first offset that is not committed. */
  offsets(signal: AbortSignal): Promise<ReadonlyMap<TopicAddress, readonly number[]>>;
  /** The group has a member of another app. The promise resolves once that has gone, and rejects if it stays. */
  onOtherApp(gone: Promise<void>): void;
}

/** @internal */
export interface ListedMember {
  /** Has the reader's offsets copied soon. */
  onMoved(): void;
  /** Copies them a last time, and leaves. Never rejects. */
  close(): Promise<void>;
}

/** @internal A group has the prefix and the cluster of the topic that offers this. */
export interface GroupListing {
  /** Null until the broker has responded. */
  address(): TopicAddress | null;
  /** Leaves out what the user may not see, and what a restore has undone. Waits while the broker is unavailable. */
  offsetsOf(group: string, topic: TopicAddress, signal: AbortSignal): Promise<readonly ListedOffset[]>;
  /** It joins in the background, and no failure of that reaches the reader. */
  join(group: string, reader: ListedReader): ListedMember;
}
