/**
 * Commits what a partition's owner does for the homes of keys: its note, moved records, and events that it forwards to the index of
 * another partition. Each transaction proves that the partition is still assigned as it was.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import { forwardedId, HOME_NOTES, type HomeNote, homeNoteOf } from '../../../../core/events/state/key-homes.ts';
import type { StoreRecord } from '../../../../core/events/state/record-format.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import { retry } from '../../../kit/retry.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import type { TransactionWriter } from '../../base/effects/transaction-writer.ts';
import type { CompleteSubscription } from '../../base/plugins/complete-propagator.ts';
import type { PipelineStore } from '../../base/state/pipeline-store.ts';

const CHARS_MAX = 2 << 20;
const RECORDS_MAX = 1000;

/** Partitions, each with the number of its assignment. */
export type Assigned = ReadonlyMap<number, number>;

/** An event on its way home: from the topic, or from the index of the partition that has it. */
export interface Forward {
  readonly from: number;
  readonly assignment: number;
  readonly home: number;
  readonly text: string;
  readonly settles?: Delivery;
  readonly removes?: StoreRecord;
}

export interface HomeWriterOptions {
  readonly store: PipelineStore;
  readonly subscription: CompleteSubscription;
  readonly writer: TransactionWriter;
  /** The znode that makes the other processes read the store. */
  readonly noticePath: string;
  readonly seams: Seams;
  readonly signal: AbortSignal;
}

export class HomeWriter {
  /** Why events cannot be forwarded; null: they can. */
  problem: string | null = null;
  readonly #options: HomeWriterOptions;
  /** Each write of a note builds on the one before. */
  readonly #writes = new SerialQueue();

  constructor(options: HomeWriterOptions) {
    this.#options = options;
  }

  has(assigned: Assigned): boolean {
    const assignments = this.#options.subscription.assignments();
    return [...assigned].every(([partition, assignment]) => assignments.get(partition) === assignment);
  }

  async notes(): Promise<ReadonlyMap<number, HomeNote>> {
    const { store } = this.#options;
    const notes = await store.mirror.whenReady(() => store.notes(HOME_NOTES));
    return new Map(notes.map(({ partition, text }) => [partition, JSON.parse(text)]));
  }

  note(assigned: Assigned, step: Omit<HomeNote, 'seek' | 'sent'>): Promise<void> {
    const { seekOf, keptBelowOf } = this.#options.subscription;
    return this.#writes.run(async () => {
      const notes = await this.notes();
      const noteOf = (one: number) =>
        homeNoteOf(one, {
          ...step,
          seek: seekOf(one),
          keptBelow: keptBelowOf(one) || undefined,
          sent: notes.get(one)?.sent ?? 0,
        });
      await this.move(
        assigned,
        Array.from(assigned.keys(), (partition) => [noteOf(partition)]),
      );
    });
  }

  /** @returns how many moves had records */
  async move(assigned: Assigned, moves: Iterable<readonly StoreRecord[]>): Promise<number> {
    const records: StoreRecord[] = [];
    let [chars, count] = [0, 0];
    for await (const move of withRecords(moves, this.#options.seams.clock)) {
      records.push(...move);
      count += 1;
      chars += move.at(-1)?.text?.length ?? 0;
      if (this.#hasRoom(records.length, chars)) continue;
      await this.#commit(assigned, records.splice(0));
      chars = 0;
    }
    if (records.length > 0) await this.#commit(assigned, records);
    return count;
  }

  /** Resolves once each event is home, or its partition has moved. Never rejects. */
  forward(events: readonly Forward[]): Promise<void> {
    const { seams, signal, store } = this.#options;
    const passes = (error: unknown): boolean => !(error instanceof FencedError);
    const onFailure = (error: unknown): void => {
      const problem = `events cannot be forwarded through topic ${store.topic.name} yet: ${String(error)}`;
      if (this.problem === null && passes(error) && !signal.aborted) seams.log.warn(problem);
      this.problem = problem;
    };
    return this.#writes.run(async () => {
      for (const assignment of new Set(events.map((one) => one.assignment))) {
        const left = events.filter((one) => one.assignment === assignment);
        // The next owner finds what is left.
        await retry(() => this.#forwardAll(left), { time: seams, signal, passes, onFailure }).catch(() => {});
        this.problem = null;
      }
    });
  }

  /** Takes the events of one partition out of the list as they are committed. */
  async #forwardAll(left: Forward[]): Promise<void> {
    for (let [first] = left; first !== undefined; [first] = left) {
      const { from, assignment } = first;
      const note = (await this.notes()).get(from);
      if (note === undefined) throw new Error(`the note of partition ${from} is lost: restart the process`);
      let count = 0;
      for (let chars = 0; count < left.length && this.#hasRoom(count + 1, chars); count += 1)
        chars += left[count]?.text.length ?? 0;
      const some = left.slice(0, Math.max(1, count));
      const records = some.flatMap(({ home, text, removes }, at): StoreRecord[] => [
        { type: 'waiting', partition: home, id: forwardedId(from, note.sent + at), text },
        ...(removes === undefined ? [] : [removes]),
      ]);
      records.push(homeNoteOf(from, { ...note, sent: note.sent + some.length }));
      await this.#commit(
        new Map([[from, assignment]]),
        records,
        some.flatMap(({ settles }) => settles ?? []),
      );
      left.splice(0, some.length);
    }
  }

  /** Most records come with a tombstone. */
  #hasRoom(records: number, chars: number): boolean {
    return 2 * records < (this.#options.store.topic.own.current?.batchMax ?? RECORDS_MAX) && chars < CHARS_MAX;
  }

  #commit(assigned: Assigned, records: readonly StoreRecord[], settles: readonly Delivery[] = []): Promise<void> {
    const { store, writer, noticePath } = this.#options;
    return store.mirror.commit(records, (publishes) => {
      const notice = { type: 'put', path: noticePath, data: publishes[0]?.events[0]?.id ?? '' } as const;
      return writer.apply([notice], {
        publishes,
        settles,
        guards: [...assigned.keys()],
        isCurrent: () => this.has(assigned),
      });
    });
  }
}

/** Leaves out the empty moves. */
export async function* withRecords(
  moves: Iterable<readonly StoreRecord[]>,
  clock: Clock,
): AsyncGenerator<readonly StoreRecord[]> {
  for (const move of moves) {
    if (move.length > 0) yield move;
    if (isTurnOver(clock)) await takeTurn(clock);
  }
}
