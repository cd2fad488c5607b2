/**
 * Gives a turn to each run whose stored labels are outdated, so that lists, counts and selections agree with what a read shows. It sets
 * a timer for each, a page at a time. The turn changes the labels, so a pass after a crash finds just the runs that are left.
 */

import type { RunKind } from '../../../core/events/entries/run-kind.ts';
import { keyRecordText, parseKeyRecord, withChange } from '../../../core/events/state/key-record.ts';
import { pageRange } from '../../../core/events/store/ordered-store.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { Commit, Commits } from '../event-path/commit/commit.ts';
import type { Draft } from '../event-path/commit/draft.ts';
import type { Intake } from '../event-path/intake/intake.ts';

const PAGE_KEYS = 100;

interface OutdatedLabelsOptions {
  readonly intake: Pick<Intake, 'store' | 'loads' | 'partitionOf' | 'isUpToDate' | 'stillOwns'>;
  readonly kind: Pick<RunKind, 'outdatedLabels'>;
  readonly commits: Pick<Commits, 'add'>;
  readonly isPaused: () => boolean;
  readonly seams: Seams;
}

export class OutdatedLabels {
  readonly #options: OutdatedLabelsOptions;
  /** `intake.loads` at the beginning of the pass. New partitions need a new one. */
  #loads = 0;
  /** Null between passes. */
  #pass: { after: string | null } | null = null;
  #isCommitting = false;

  constructor(options: OutdatedLabelsOptions) {
    this.#options = options;
  }

  step(): void {
    const { intake } = this.#options;
    if (this.#loads !== intake.loads) [this.#loads, this.#pass] = [intake.loads, { after: null }];
    if (this.#mayContinue) intake.store.mirror.attempt(this.#takePage);
  }

  waitMs(): number | null {
    return this.#mayContinue ? 1 : null;
  }

  get #mayContinue(): boolean {
    const { intake, isPaused } = this.#options;
    if (this.#pass === null || this.#isCommitting) return false;
    return intake.isUpToDate && intake.store.mirror.isReady && !isPaused();
  }

  readonly #takePage = (): void => {
    const { intake, kind } = this.#options;
    const range = pageRange({ after: this.#pass?.after ?? null, limit: PAGE_KEYS });
    const where = kind.outdatedLabels;
    const keys = where ? intake.store.mirror.read(({ labels }) => [...labels.candidates(where, range)]) : [];
    const after = keys.at(-1);
    this.#pass = after === undefined ? null : { after };
    if (keys.length > 0) this.#commit(keys);
  };

  #commit(keys: readonly string[]): void {
    const writer = { countOf: () => keys.length, addRecords: (_: Commit, draft: Draft) => this.#wake(keys, draft) };
    const onSettled = (): void => {
      this.#isCommitting = false;
    };
    this.#isCommitting = true;
    this.#options.commits.add({
      type: 'records',
      what: 'an upgrade',
      events: [],
      result: {},
      writer,
      isRetried: true,
      onSettled,
    });
  }

  #wake(keys: readonly string[], draft: Draft): void {
    const { intake, seams } = this.#options;
    const { store } = intake;
    for (const key of keys) {
      const stored = store.mirror.read((records) => records.key(key));
      const partition = stored && intake.partitionOf(stored.partition);
      // A key that is changing has its turn already.
      if (stored === null || partition === null || draft.changesKey(key) || store.keys.latest(key) !== stored.text)
        continue;
      const record = withChange(parseKeyRecord(stored.text), { timers: { relabel: { at: seams.clock.now() } } }, 0);
      const text = keyRecordText(record, undefined, Infinity);
      draft.guards.add(partition);
      draft.conditions.push(intake.stillOwns([partition]));
      draft.add({ type: 'key', ...stored, text });
    }
  }
}
