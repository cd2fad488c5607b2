/** The work of the `keys` benchmark, as far as it is the same on all sides: what a key is asked to do, and what the handler counts. */

export interface Command {
  readonly key: string;
  /** Adds to the key's sum. The reply is the new sum. */
  readonly add?: number;
  /** Characters of padding to store with the sum. */
  readonly padding?: number;
  /** Sets a timer for this time. */
  readonly dueMs?: number;
  /** Passes these commands on to their keys, without waiting for them. */
  readonly forward?: readonly Command[];
  /** For a workflow: how many steps it runs. Its result is the sum of `add` over them. */
  readonly steps?: number;
  /** For a workflow: after its steps, it waits for an event. */
  readonly waits?: true;
  /** The reply is the handler's `Progress`. */
  readonly report?: true;
  /** For a report: how many of the first timers to leave out of its lateness. */
  readonly skip?: number;
}

export interface Counter {
  readonly sum: number;
  readonly padding?: string;
}

export interface Progress {
  readonly added: number;
  readonly fired: number;
  readonly lateP99Ms: number;
}

let added = 0;
const lateMs: number[] = [];

export function add(counter: Counter | null | undefined, command: Command): Counter {
  added += 1;
  const sum = (counter?.sum ?? 0) + (command.add ?? 0);
  const padding = command.padding === undefined ? counter?.padding : randomText(command.padding);
  return padding === undefined ? { sum } : { sum, padding };
}

export function onFired(dueMs: number): void {
  lateMs.push(Date.now() - dueMs);
}

export function progress({ skip = 0 }: Command): Progress {
  return { added, fired: lateMs.length, lateP99Ms: percentile(lateMs.slice(skip), 0.99) };
}

export function percentile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(share * values.length)] ?? 0;
}

/** Random, so that a side that compresses gains little. */
function randomText(length: number): string {
  return Buffer.from(crypto.getRandomValues(new Uint8Array(length)))
    .toString('base64')
    .slice(0, length);
}
