/** How a step lets one key wait for an unavailable target, while its other keys go on (E715). The engine keeps the time. */

/** @internal The keys that one step of one partition leaves alone. */
export interface KeyHolder {
  readonly step: string;
  readonly partition: number;
  /** Whether so many values wait that the partition has to. */
  readonly isFull: boolean;
  /** The key's values are due again. */
  release(key: string): void;
}

/** @internal A value on which a later step has thrown. */
export interface FailedValue {
  readonly key: string;
  /** It stays the same when the value is tried again. */
  readonly id: string;
  readonly error: unknown;
}

/** @internal Returns false if the value fails now. Otherwise keep it, and hold its key until that is released. */
export type WaitAlone = (holder: KeyHolder, value: FailedValue) => boolean;
