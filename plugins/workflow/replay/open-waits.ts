/**
 * The sleeps and waits of a replay that have not ended, by deadline and by the events that they can take.
 *
 * A race in a loop leaves a sleep behind in each round, and a run may have 10,000 waits and early events. So nothing here compares
 * each wait with each event. A wait that has ended leaves a queue once it is the first there.
 */

import { propertiesOf } from '../../runs/errors.ts';
import type { StoredEvent } from '../stored/records.ts';
import type { Run } from '../stored/run.ts';
import { SortedQueue } from './sorted-queue.ts';

/** The fields of a wait's `match`, sorted by name. */
export type Match = readonly (readonly [string, unknown])[];

/** Events, and the waits that can take any of them. Both have the oldest first. */
export class Mailbox<Wait> {
  readonly waits = new Set<Wait>();
  readonly events = new Set<StoredEvent>();
}

/** The mailboxes of all waits that match on the same fields. */
interface Index<Wait> {
  readonly fields: readonly string[];
  /** By the type and the values of those fields. */
  readonly mailboxes: Map<string, Mailbox<Wait>>;
  /** The number of the first early event that is not indexed yet. */
  from: number;
}

/** The first wait and the first event of a mailbox. */
interface Pair<Wait> {
  readonly mailbox: Mailbox<Wait>;
  readonly wait: Wait;
  readonly rank: number;
  readonly event: StoredEvent;
}

export class OpenWaits<Wait> {
  readonly #run: Run;
  /** An older wait has a lower rank. */
  readonly #ranks = new Map<Wait, number>();
  readonly #deadlines = new SortedQueue<{ readonly wait: Wait; readonly atMs: number }>((a, b) => a.atMs - b.atMs);
  readonly #pairs = new SortedQueue<Pair<Wait>>((a, b) => a.event.number - b.event.number || a.rank - b.rank);
  /** The mailboxes with a queued pair. That pair may be outdated, but its replacement never sorts before it. */
  readonly #paired = new Set<Mailbox<Wait>>();
  readonly #indexes = new Map<string, Index<Wait>>();
  #added = 0;

  constructor(run: Run) {
    this.#run = run;
  }

  add(wait: Wait, atMs: number | undefined): void {
    this.#ranks.set(wait, this.#added++);
    if (atMs !== undefined) this.#deadlines.add({ wait, atMs });
  }

  delete(wait: Wait): void {
    this.#ranks.delete(wait);
  }

  get nextDeadlineMs(): number {
    for (let next = this.#deadlines.peek(); next !== undefined; next = this.#deadlines.peek()) {
      if (this.#ranks.has(next.wait)) return next.atMs;
      this.#deadlines.shift();
    }
    return Infinity;
  }

  /** The wait with the earliest deadline, of those up to `untilMs` that are due. */
  firstDue(untilMs: number, isDue: (wait: Wait, atMs: number) => boolean): Wait | undefined {
    if (this.nextDeadlineMs > untilMs) return undefined;
    for (let index = 0; ; index += 1) {
      const next = this.#deadlines.peek(index);
      if (next === undefined || next.atMs > untilMs) return undefined;
      if (this.#ranks.has(next.wait) && isDue(next.wait, next.atMs)) return next.wait;
    }
  }

  /** The mailbox that gets the run's early events of this kind. */
  mailboxFor(type: string, match: Match): Mailbox<Wait> {
    const fields = match.map(([name]) => name);
    const key = JSON.stringify(fields);
    const index = this.#indexes.getOrInsertComputed(key, () => ({ fields, mailboxes: new Map(), from: 0 }));
    return mailboxIn(index, keyIn(index, { type, data: Object.fromEntries(match) }));
  }

  listen(mailbox: Mailbox<Wait>, wait: Wait): void {
    mailbox.waits.add(wait);
    this.#pair(mailbox);
  }

  deliver(mailbox: Mailbox<Wait>, event: StoredEvent): void {
    mailbox.events.add(event);
    this.#pair(mailbox);
  }

  /** The oldest event that a wait can take, and the oldest such wait. */
  nextPair(): Pair<Wait> | undefined {
    if (this.#run.early.size > 0) for (const index of this.#indexes.values()) this.#catchUp(index);
    for (let next = this.#pairs.peek(); next !== undefined; next = this.#pairs.peek()) {
      const { mailbox, wait, event } = next;
      if (this.#ranks.has(wait) && mailbox.waits.has(wait) && mailbox.events.has(event)) return next;
      this.#pairs.shift();
      this.#paired.delete(mailbox);
      this.#pair(mailbox);
    }
    return undefined;
  }

  /** All open waits that match the event. */
  waitsFor({ event }: StoredEvent): Wait[] {
    return [...this.#indexes.values()]
      .flatMap((index) => [...(index.mailboxes.get(keyIn(index, event))?.waits ?? [])])
      .filter((wait) => this.#ranks.has(wait));
  }

  /** Call it for each early event that the run removes. */
  forget(early: StoredEvent): void {
    for (const index of this.#indexes.values()) {
      const key = keyIn(index, early.event);
      const mailbox = index.mailboxes.get(key);
      if (mailbox?.events.delete(early) && mailbox.events.size + mailbox.waits.size === 0) index.mailboxes.delete(key);
    }
  }

  #catchUp(index: Index<Wait>): void {
    const { early, head } = this.#run;
    for (index.from ||= early.keys().next().value ?? 0; index.from <= head.order; index.from += 1) {
      const found = early.get(index.from);
      if (found !== undefined && index.fields.every((name) => propertiesOf(found.event.data)[name] !== undefined))
        this.deliver(mailboxIn(index, keyIn(index, found.event)), found);
    }
  }

  #pair(mailbox: Mailbox<Wait>): void {
    const [event] = mailbox.events;
    if (event === undefined || this.#paired.has(mailbox)) return;
    for (const wait of mailbox.waits) {
      const rank = this.#ranks.get(wait);
      if (rank !== undefined) {
        this.#paired.add(mailbox);
        return this.#pairs.add({ mailbox, wait, rank, event });
      }
      mailbox.waits.delete(wait);
    }
  }
}

function mailboxIn<Wait>({ mailboxes }: Index<Wait>, key: string): Mailbox<Wait> {
  const mailbox = mailboxes.getOrInsertComputed(key, () => new Mailbox<Wait>());
  return mailbox;
}

/** The same for equal values, whatever the order of their fields. */
export function keyIn(
  { fields }: { readonly fields: readonly string[] },
  { type, data }: { readonly type: string; readonly data?: unknown },
): string {
  return JSON.stringify([type, ...fields.map((name) => ({ is: propertiesOf(data)[name] }))], (_, value: unknown) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? Object.fromEntries(sortedFields(value))
      : value,
  );
}

export function sortedFields(value: object): Match {
  return Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1));
}
