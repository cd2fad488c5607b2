/** Turns the commits of one transaction into timeline entries. The committer writes them with the results, so each exists once. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { keyOf } from '../../../../core/events/envelope/envelope.ts';
import type { PendingEvent } from '../../../../core/events/scheduling/pending-event.ts';
import type { Note } from '../../../../core/events/state/record-format.ts';
import { type Ended, entryName, entryText, stampAfter } from '../../../../core/events/timeline/entry.ts';
import { timelineEventOf } from '../../../../core/events/timeline/present.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { Commit } from '../commit/commit.ts';
import type { PipelineStore } from '../state/pipeline-store.ts';
import type { Emission } from '../topics/topics.ts';

/** What the pipelines of a process share. With one stamp for all, an emitted event's entry always follows its cause. */
export interface TimelineClock {
  /** 0: the timeline is off. A reload may change it. */
  keepMs(): number;
  lastStamp: number;
}

export class TimelineWriter {
  readonly #shared: TimelineClock;
  readonly #store: PipelineStore;
  readonly #clock: Clock;
  readonly #errors = new WeakMap<PendingEvent, string>();

  constructor(shared: TimelineClock, store: PipelineStore, clock: Clock) {
    this.#shared = shared;
    this.#store = store;
    this.#clock = clock;
  }

  get isOn(): boolean {
    return this.#shared.keepMs() > 0 && this.#store.kind !== 'none';
  }

  /** The scheduler forgets a failure before the event is committed. */
  onFailed(event: PendingEvent, message: string): void {
    if (this.isOn) this.#errors.set(event, message);
  }

  notesOf(group: readonly Commit[], emission: Emission): readonly Note[] {
    const notes: Note[] = [];
    if (!this.isOn) return notes;
    const shared = this.#shared;
    const atMs = Math.floor(this.#clock.now());
    const expiresMs = atMs + shared.keepMs();
    const partitions = new Set<number>();
    const nextEmitted = emittedIn(emission);
    for (const commit of group) {
      // Operators write their state as emitted events.
      const emitted = (commit.result.events ?? []).flatMap(({ topic }) =>
        topic === this.#store.topic.name ? [] : nextEmitted(topic),
      );
      const emittedBy = causesOf(emitted, commit.events);
      for (const pending of commit.events) {
        const { partition, key } = pending.delivery;
        const ended = key === null ? null : this.#endOf(pending, commit, { atMs, emitted: emittedBy(pending) });
        if (key === null || ended === null) continue;
        if (!partitions.has(partition)) shared.lastStamp = Math.max(shared.lastStamp, this.#storedStamp(partition));
        partitions.add(partition);
        shared.lastStamp = stampAfter(shared.lastStamp, atMs);
        notes.push({ partition, name: entryName(key, shared.lastStamp), text: entryText(ended), expiresMs });
      }
    }
    // The clock of the next process may be behind this one.
    for (const partition of partitions)
      notes.push({ partition, name: clockName(partition), text: String(shared.lastStamp), expiresMs });
    return notes;
  }

  #storedStamp(partition: number): number {
    return Number(this.#store.noteOf(clockName(partition))?.text ?? 0);
  }

  /** Null if nothing has happened to the key. */
  #endOf(pending: PendingEvent, commit: Commit, { atMs, emitted }: Pick<Ended, 'atMs' | 'emitted'>): Ended | null {
    const { fate, record, letters, givenUp } = commit;
    const { delivery, isTimer, isSet } = pending;
    // A timer that was moved, and a `setState` that was refused, end as cancelled.
    if (fate === 'duplicate' || (fate === 'cancelled' && (isTimer || isSet))) return null;
    const outcome = isSet ? 'set' : fate;
    // Operators finish a batch as a whole, and give up its events one by one.
    const letter = letters?.find(
      ({ partition, offset }) =>
        fate === 'dead-letter' || (partition === delivery.partition && offset === delivery.offset),
    );
    const hasStarted = outcome === 'handled' || outcome === 'skipped';
    return {
      atMs,
      event: timelineEventOf(delivery),
      outcome: letter === undefined ? outcome : 'dead-letter',
      attempts: letter?.attempts ?? (hasStarted ? pending.attempt : pending.attempt - 1),
      error: givenUp?.message ?? this.#errors.get(pending) ?? letter?.cause.message,
      emitted,
      record,
    };
  }
}

function clockName(partition: number): string {
  return `t-clock/${partition}`;
}

/** A batch does not say which event caused what. What it emits for a key goes to that key's last event. */
function causesOf(
  emitted: Ended['emitted'],
  events: readonly PendingEvent[],
): (event: PendingEvent) => Ended['emitted'] {
  if (events.length === 1 || emitted.length === 0) return () => emitted;
  const lastOfKey = new Map(events.map((event) => [event.delivery.key, event]));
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
