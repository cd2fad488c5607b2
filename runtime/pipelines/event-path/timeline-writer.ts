/** Turns the commits of one transaction into timeline entries. The committer writes them with the results, so each exists once. */

import type { DeadLetter } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { keyOf } from '../../../core/events/envelope/envelope.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { GivenUp } from '../../../core/events/scheduling/poison.ts';
import { storedKeyOf } from '../../../core/events/state/kept-values.ts';
import { type Ended, entryName, entryText, stampAfter } from '../../../core/events/timeline/entry.ts';
import { timelineEventOf } from '../../../core/events/timeline/present.ts';
import type { PipelineStore } from '../base/state/pipeline-store.ts';
import type { Emission } from '../base/topics/topics.ts';
import { type Commit, type CommitPart, lettersOf } from './commit/commit.ts';
import type { Draft } from './commit/draft.ts';

/** What the pipelines of a process share. With one stamp for all, an emitted event's entry always follows its cause. */
export interface TimelineClock {
  /** 0: the timeline is off. A reload may change it. */
  keepMs(): number;
  lastStamp: number;
}

interface Entry {
  readonly partition: number;
  readonly ended: Omit<Ended, 'atMs'>;
}

export class TimelineWriter implements CommitPart {
  readonly #shared: TimelineClock;
  readonly #store: PipelineStore;
  readonly #emitted = new WeakMap<Draft, (topic: string) => Ended['emitted']>();
  /** By key: the entries of a stream's events, which wait for the values that those have led to. */
  readonly #waiting = new WeakMap<Draft, Map<string, Entry[]>>();
  readonly #errors = new WeakMap<PendingEvent, string>();

  constructor(shared: TimelineClock, store: PipelineStore) {
    this.#shared = shared;
    this.#store = store;
  }

  get isOn(): boolean {
    return this.#shared.keepMs() > 0 && this.#store.kind !== 'none';
  }

  /** The scheduler forgets a failure before the event is committed. */
  onFailed(event: PendingEvent, message: string): void {
    if (this.isOn) this.#errors.set(event, message);
  }

  countOf({ events }: Commit): number {
    return this.isOn ? events.length : 0;
  }

  addRecords(commit: Commit, draft: Draft): void {
    if (!this.isOn) return;
    const emittedBy = causesOf(this.#emittedOf(commit, draft), commit);
    const waiting = this.#waiting.getOrInsertComputed(draft, () => new Map());
    for (const pending of commit.events) {
      const { partition, key } = pending.delivery;
      const ended = key === null ? null : this.#endOf(pending, commit, emittedBy(pending));
      if (key === null || ended === null) continue;
      if (commit.batch?.kept?.has(storedKeyOf('', key))) waiting.getOrInsert(key, []).push({ partition, ended });
      else this.#add(key, { partition, ended }, draft);
    }
  }

  /** The value of a `keep` without a name shares the entry of its event, if both have the same key. */
  addValue(key: string, partition: number, value: Entry['ended'], draft: Draft): void {
    if (!this.isOn) return;
    const waiting = (value.table === '' && this.#waiting.get(draft)?.get(key)) || [];
    const upToCause = waiting.splice(0, 1 + waiting.findIndex(({ ended }) => ended.event.id === value.event.id));
    const cause = upToCause.pop()?.ended;
    for (const earlier of upToCause) this.#add(key, earlier, draft);
    const { record, entries } = value;
    this.#add(key, { partition, ended: cause === undefined ? value : { ...cause, record, entries } }, draft);
  }

  /** Call it after a batch's last value. */
  endValues(draft: Draft): void {
    for (const [key, entries] of this.#waiting.get(draft) ?? []) for (const one of entries) this.#add(key, one, draft);
    this.#waiting.delete(draft);
  }

  #add(key: string, { partition, ended }: Entry, draft: Draft): void {
    const shared = this.#shared;
    const atMs = Math.floor(draft.nowMs);
    const expiresMs = atMs + shared.keepMs();
    // The clock of the next process may be behind this one.
    const name = clockName(partition);
    const stamp = stampAfter(Math.max(shared.lastStamp, Number(draft.noteOf(name)?.text ?? 0)), atMs);
    shared.lastStamp = stamp;
    draft.add({ type: 'note', partition, name: entryName(key, stamp), text: entryText({ atMs, ...ended }), expiresMs });
    draft.add({ type: 'note', partition, name, text: String(stamp), expiresMs });
  }

  #emittedOf({ result: { events } }: Commit, draft: Draft): Ended['emitted'] {
    if (events === undefined) return [];
    const next = this.#emitted.get(draft) ?? emittedIn(draft.emission);
    this.#emitted.set(draft, next);
    return events.flatMap(({ topic }) => next(topic));
  }

  /** Null if nothing has happened to the key. */
  #endOf(pending: PendingEvent, commit: Commit, emitted: Ended['emitted']): Omit<Ended, 'atMs'> | null {
    const { delivery } = pending;
    const outcome = outcomeOf(commit, pending);
    if (outcome === null) return null;
    // Operators finish a batch as a whole, and give up its events one by one.
    const { partition, offset } = delivery.origin ?? delivery;
    const isOwn = (one: DeadLetter): boolean =>
      one.partition === partition && one.offset === offset && one.topic === delivery.topic;
    const letter = lettersOf(commit).find((one) => commit.type === 'given-up' || isOwn(one));
    const hasStarted = outcome === 'handled' || outcome === 'skipped';
    return {
      event: timelineEventOf(delivery),
      outcome: letter === undefined ? outcome : 'dead-letter',
      attempts: letter?.attempts ?? (hasStarted ? pending.attempt : pending.attempt - 1),
      error: givenUpIn(commit, pending)?.message ?? this.#errors.get(pending) ?? letter?.cause.message,
      emitted,
      record: commit.record,
      entries: commit.result.entries,
      discarded: commit.batch?.discarded?.get(pending),
    };
  }
}

function givenUpIn(commit: Commit, pending: PendingEvent): GivenUp | undefined {
  return 'givenUp' in commit ? commit.givenUp : commit.batch?.failed?.get(pending);
}

function outcomeOf(commit: Commit, pending: PendingEvent): Ended['outcome'] | null {
  const { kind } = pending;
  const givenUp = commit.type === 'given-up' ? commit.givenUp : commit.batch?.failed?.get(pending);
  if (givenUp !== undefined) return givenUp.fate;
  if (commit.type !== 'dropped') return kind.doneAs;
  return kind.isPublished && (commit.reason === 'expired' || commit.reason === 'cancelled') ? commit.reason : null;
}

function clockName(partition: number): string {
  return `t-clock/${partition}`;
}

/** A batch does not say which event caused what. What it emits for a key goes to that key's last event. */
function causesOf(emitted: Ended['emitted'], commit: Commit): (event: PendingEvent) => Ended['emitted'] {
  const { events } = commit;
  if (events.length === 1 || emitted.length === 0) return () => emitted;
  const applied = events.filter((event) => !commit.batch?.failed?.has(event));
  const lastOfKey = new Map(applied.map((event) => [event.delivery.key, event]));
  const byCause = new Map<PendingEvent | undefined, Ended['emitted'][number][]>();
  for (const one of emitted) {
    const cause = lastOfKey.get(one.key);
    if (byCause.get(cause)?.push(one) === undefined) byCause.set(cause, [one]);
  }
  return (event) => byCause.get(event) ?? [];
}

/** Emitted events get their ids at the commit. @returns a function that gives a topic's next event */
function emittedIn({ publishes, later }: Emission): (topic: string) => Ended['emitted'] {
  const byTopic = new Map<string, Iterator<CloudEvent, undefined>>();
  return (topic) => {
    let events = byTopic.get(topic);
    if (events === undefined) {
      const joint = publishes.find((one) => one.topic.name === topic)?.events;
      events = (joint ?? later.flatMap((one) => (one.topic.name === topic ? [one.event] : []))).values();
      byTopic.set(topic, events);
    }
    const { value: event } = events.next();
    return event === undefined ? [] : [{ topic, id: event.id, key: keyOf(event) }];
  };
}
