/**
 * Deletes ended runs without calling their handler, for the sweep and for `remove` (E445).
 *
 * It takes only keys that have nothing in their queues, and holds them until its commit is over. So an event that arrives meanwhile
 * finds no run, and a deletion never hits the run that such an event starts.
 */

import type { RunKind } from '../../../../core/events/entries/run-kind.ts';
import { StoredEntries } from '../../../../core/events/entries/stored-entries.ts';
import type { ViewedKey } from '../../../../core/events/entries/viewed-key.ts';
import { committedKey } from '../../../../core/events/entries/viewed-key.ts';
import type { KeyAddress } from '../../../../core/events/scheduling/timers.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Commits, RecordWriter } from '../../event-path/commit/commit.ts';
import type { Draft } from '../../event-path/commit/draft.ts';
import type { Intake } from '../../event-path/intake/intake.ts';
import type { Tasks } from '../../tasks/tasks.ts';

/** One for the key, one for its entries, and one for its stream. */
const RECORDS_PER_RUN = 3;

export interface RunDeleterOptions {
  readonly intake: Intake;
  readonly kind: RunKind;
  readonly tasks: Tasks;
  readonly commits: Pick<Commits, 'add'>;
  readonly seams: Seams;
}

type Cause = 'an expiry' | 'a removal';

export class RunDeleter {
  readonly #options: RunDeleterOptions;

  constructor(options: RunDeleterOptions) {
    this.#options = options;
  }

  /** How many runs one commit can take. */
  get runsMax(): number {
    const records = this.#options.intake.store.topic.own.current?.batchMax ?? Infinity;
    return Math.max(1, Math.floor(records / RECORDS_PER_RUN));
  }

  /** The partition that runs this home's keys. Null if this process may not delete them now. */
  partitionOf(home: number): number | null {
    const { intake, tasks } = this.#options;
    const partition = intake.partitionOf(home);
    return partition === null || tasks.isErasing || intake.scheduler.isLeaving(partition) ? null : partition;
  }

  /** Undefined unless the key has an ended run. Call it inside a step of the store, like `isIdle`. */
  endedAtMsOf(key: string): number | undefined {
    return this.#ask(key, this.#options.kind.expiry.endedAtMsOf);
  }

  /** Whether the key's timer may delete it without a call of the handler. */
  mayExpire(key: string): boolean {
    const { isKept, endedAtMsOf } = this.#options.kind.expiry;
    return this.#ask(key, (viewed) => !isKept?.(viewed) && endedAtMsOf(viewed) !== undefined) === true;
  }

  #ask<Answer>(key: string, question: (key: ViewedKey) => Answer): Answer | undefined {
    try {
      return this.#options.intake.store.mirror.read((records) => question(committedKey(records, key)));
    } catch (error) {
      // A state that was edited by hand is left to the handler, which reports it. Any other error is the store's.
      if (error instanceof TypeError) return undefined;
      throw error;
    }
  }

  isIdle(key: string): boolean {
    const { scheduler, feed } = this.#options.intake;
    return !scheduler.unfinished.hasQueue(key) && feed.backlog.eventsOf(key, 1).length === 0;
  }

  /** Call it in the step that has found these keys ended and idle. `onSettled` is not called if the sink closes first. */
  delete(runs: readonly KeyAddress[], cause: Cause, onSettled: (isCommitted: boolean) => void): void {
    const { intake, commits, seams } = this.#options;
    const partitions = [...new Set(runs.map(({ partition }) => partition))];
    const stillOwns = intake.stillOwns(partitions);
    const elapsedMs = seams.clock.elapsedMs();
    const releases = runs.map(({ key }) => intake.scheduler.holdKey(key, elapsedMs));
    const writer: RecordWriter = {
      countOf: () => RECORDS_PER_RUN * runs.length,
      addRecords: (_, draft) => {
        // The partition's next owner may have started a key again.
        for (const partition of partitions) draft.guards.add(partition);
        draft.conditions.push(stillOwns);
        for (const { key } of runs) this.#addRecords(key, cause, draft);
      },
    };
    const settle = (isCommitted: boolean): void => {
      for (const release of releases) release();
      onSettled(isCommitted);
    };
    commits.add({ type: 'records', what: cause, events: [], result: {}, writer, isRetried: false, onSettled: settle });
  }

  #addRecords(key: string, cause: Cause, draft: Draft): void {
    const { intake, tasks } = this.#options;
    intake.store.mirror.read((records) => {
      const partition = records.key(key)?.partition;
      // An erase may have come in between.
      if (partition === undefined) return;
      draft.add({ type: 'key', partition, key, text: null });
      for (const note of new StoredEntries(records, key).recordsOf({ texts: null }, partition)) draft.add(note);
      // A stream expires by itself, but a key may well start again right after its removal.
      if (cause === 'a removal') tasks.records.streams.clear({ key, partition }, draft);
    });
  }
}
