/**
 * Knows the jobs that the open cancels cover, and that no sweep has cancelled yet (E470). With that, a cancel has its count, and reads
 * agree with it, long before its sweep is over.
 *
 * It surveys the indexes once for each decision, and looks at a key again after each change. It stores nothing, so every process
 * derives the same from the notes and the records, also after a crash. Call `catchUp` before you read.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { LabelFilter } from '../../../../core/events/labels/labels.ts';
import {
  CANCELLABLE,
  type CancelledRuns,
  noPlaces,
  type Place,
  type PlaceCounts,
} from '../../../../core/events/state/cancelled-runs.ts';
import type { KeyStore } from '../../../../core/events/state/key-store.ts';
import type { PhaseGroup } from '../../../../core/events/state/phase-index.ts';
import { keyInNoteName, type StoreRecord } from '../../../../core/events/state/record-format.ts';
import { pageRange } from '../../../../core/events/store/ordered-store.ts';
import { isTaskNote } from '../../../../core/events/tasks/task-record.ts';
import { isTurnOver, takeTurn } from '../../../kit/take-turn.ts';
import { threadBudget } from '../../../kit/thread-memory.ts';
import type { Sweep, SweepOptions } from './sweep.ts';

/** It looks at the clock after so many keys. Those of the phase index mostly need no read. */
const STEP_KEYS = { indexed: 256, read: 32 };
/** A key takes about 100 bytes, so this is a tenth of the thread's memory. Beyond it, a cancel waits until its sweep has made room. */
const keysMax = (): number => Math.min(threadBudget.limitBytes / 1000, 4_000_000);

/** A key's first cancel, which is the last of these events. */
export interface DecidedCancel {
  readonly sweep: Sweep;
  readonly events: readonly Delivery[];
}

interface UnsweptJobsOptions extends Pick<SweepOptions, 'intake' | 'seams' | 'onChange'> {
  readonly signal: AbortSignal;
  readonly cancelOf: (key: string) => DecidedCancel | null;
}

/** Shared by all keys that are alike. */
interface Tally {
  /** Null: the cancel acts on the job, but does not end it at once. */
  readonly place: Place | null;
  /** Whether the key's partition is in this process. */
  readonly isOwn: boolean;
  count: number;
}

/** An index that has yet to be read to its end. */
interface Survey {
  readonly prefix: string;
  readonly index: PhaseGroup | LabelFilter;
  after: string | null;
}

export class UnsweptJobs implements CancelledRuns {
  /** False while it has no room for some of the jobs. */
  hasRoom = true;
  readonly #options: UnsweptJobsOptions;
  /** By sweep, the oldest first. */
  readonly #tallies = new Map<Sweep, Tally[]>();
  readonly #keys = new Map<string, Tally>();
  readonly #changed = new Set<string>();
  /** Jobs of this process that may still end by themselves, each with its cancel. Only that cancel's outcome tells. */
  readonly #busy = new Map<string, Sweep>();
  #surveys: Survey[] = [];
  #isWorking = false;
  #stopListening: (() => void) | null = null;

  constructor(options: UnsweptJobsOptions) {
    this.#options = options;
    options.signal.addEventListener('abort', () => this.follow([]));
  }

  get isOn(): boolean {
    return this.#tallies.size > 0;
  }

  get isSurveying(): boolean {
    return this.#surveys.length > 0;
  }

  /** @param sweeps  those of the open cancels, the oldest first */
  follow(sweeps: readonly Sweep[]): void {
    const open = new Set(sweeps);
    let isOutdated = false;
    for (const [sweep, tallies] of this.#tallies) {
      if (open.delete(sweep)) continue;
      isOutdated ||= tallies.some(({ count }) => count > 0);
      this.#tallies.delete(sweep);
    }
    for (const sweep of open) {
      this.#tallies.set(sweep, []);
      this.#surveys.push(...surveysOf(sweep));
    }
    if (isOutdated || !this.isOn) this.startOver();
    this.#listen();
    this.#keepUp();
  }

  /** Any key may have changed. */
  startOver(): void {
    this.#keys.clear();
    this.#busy.clear();
    this.#changed.clear();
    for (const tallies of this.#tallies.values()) tallies.length = 0;
    this.#surveyAll();
  }

  #surveyAll(): void {
    this.hasRoom = true;
    this.#surveys = [...this.#tallies.keys()].flatMap(surveysOf);
    this.#keepUp();
  }

  #listen(): void {
    if (this.isOn) {
      const onRecord = (record: StoreRecord): void => this.#onRecord(record);
      this.#stopListening ??= this.#options.intake.store.listen({ onRecord, onLoaded: () => this.startOver() });
    } else {
      this.#stopListening?.();
      this.#stopListening = null;
    }
  }

  #onRecord(record: StoreRecord): void {
    if (record.type === 'key') this.onChange(record.key);
    else if (record.type === 'note' && isTaskNote(record.name)) this.onChange(keyInNoteName(record.name) ?? '');
  }

  readonly onChange = (key: string): void => {
    if (!this.isOn) return;
    this.#forget(key);
    this.#changed.add(key);
    this.#keepUp();
  };

  has(key: string): boolean {
    return this.#keys.get(key)?.place != null;
  }

  /** @param scope  `own` leaves out the partitions of other processes */
  counts(scope?: 'own'): PlaceCounts {
    const counts = noPlaces();
    for (const tallies of this.#tallies.values())
      for (const { place, isOwn, count } of tallies)
        if (place !== null && (isOwn || scope !== 'own')) counts[place] += count;
    return counts;
  }

  /** Whether `countOf` has no job that may still end by itself. */
  isSure(sweep: Sweep): boolean {
    return ![...this.#busy.values()].includes(sweep);
  }

  /** On how many more jobs this sweep's cancel will act. */
  countOf(sweep: Sweep): number {
    return this.#tallies.get(sweep)?.reduce((sum, { count }) => sum + count, 0) ?? 0;
  }

  /** Does a bounded amount of work. @returns whether it is now right, as far as it has room */
  catchUp(records: KeyStore): boolean {
    if (!this.isOn) return true;
    const { clock } = this.#options.seams;
    records.phases.onMoved = this.onChange;
    if (!records.phases.catchUp(clock.now())) return false;
    if (!this.hasRoom && this.#keys.size < keysMax() / 2) this.#surveyAll();
    let looks = 0;
    for (const key of this.#changed) {
      this.#lookAt(key, records.phases.groupOf(key), records);
      this.#changed.delete(key);
      if (++looks % STEP_KEYS.indexed === 0 && isTurnOver(clock)) return false;
    }
    for (let [survey] = this.#surveys; survey !== undefined; [survey] = this.#surveys) {
      if (this.#continue(survey, records)) this.#surveys.shift();
      if (this.isSurveying && isTurnOver(clock)) return false;
    }
    return true;
  }

  /** Follows the changes while nobody reads, so that they don't pile up. */
  #keepUp(): void {
    if (this.#isWorking || !this.isOn) return;
    this.#isWorking = true;
    this.#work().catch((error: unknown) => this.#options.intake.haltIfBug(error)); // otherwise it has closed
  }

  async #work(): Promise<void> {
    const { intake, seams, onChange } = this.#options;
    const { mirror } = intake.store;
    while (this.#isWorking) {
      await takeTurn(seams.clock);
      await mirror.whenReady(() => {
        this.#isWorking = this.isOn && !mirror.read((records) => this.catchUp(records));
      });
    }
    onChange();
  }

  /** @returns whether the survey is over */
  #continue(survey: Survey, records: KeyStore): boolean {
    const { prefix, index, after } = survey;
    const isGroup = typeof index === 'string';
    const range = pageRange({ prefix, after, limit: isGroup ? STEP_KEYS.indexed : STEP_KEYS.read });
    const keys = isGroup ? records.phases.keysIn(index, range) : records.labels.candidates(index, range);
    for (const key of keys)
      if (!this.#keys.has(key)) this.#lookAt(key, isGroup ? index : records.phases.groupOf(key), records);
    survey.after = keys.at(-1) ?? null;
    return keys.length < range.limit || !this.hasRoom;
  }

  #lookAt(key: string, group: PhaseGroup | null, records: KeyStore): void {
    for (const sweep of this.#tallies.keys()) {
      if (!key.startsWith(sweep.decision.prefix)) continue;
      if (group !== 'ready' && group !== 'delayed') return this.#preview(key, group, records);
      const fate = sweep.plainFateOf(key, records);
      if (fate === null) return this.#preview(key, group, records);
      if (fate !== 'stays') return this.#remember(key, sweep, group, fate === 'ends here');
    }
    this.#release(key, group);
  }

  #preview(key: string, group: PhaseGroup | null, records: KeyStore): void {
    const status = group === null ? records.labels.labelOf(key, 'status') : 'running';
    if (status === null || !CANCELLABLE.includes(status)) return;
    const cancel = this.#options.cancelOf(key);
    const effect = cancel?.sweep.effectOf(key, cancel.events) ?? 'none';
    if (cancel === null || effect === 'none') return this.#release(key, group);
    const place = effect === 'ends' ? placeOf(status, group) : null;
    const isOwn = cancel.sweep.partitionOf(key) !== null;
    this.#remember(key, cancel.sweep, place, isOwn);
    if (!isOwn || !cancel.sweep.wasBusy(key, records)) return;
    this.#busy.set(key, cancel.sweep);
    cancel.sweep.visitSoon(key);
  }

  /** No cancel covers this job, so it should not wait for one. */
  #release(key: string, group: PhaseGroup | null): void {
    if (group === 'ready') for (const sweep of this.#tallies.keys()) sweep.visitSoon(key);
  }

  #remember(key: string, sweep: Sweep, place: Place | null, isOwn: boolean): void {
    this.hasRoom &&= this.#keys.size < keysMax();
    if (!this.hasRoom) return;
    const tallies = this.#tallies.get(sweep) ?? [];
    let tally = tallies.find((one) => one.place === place && one.isOwn === isOwn);
    if (tally === undefined) {
      tally = { place, isOwn, count: 0 };
      tallies.push(tally);
    }
    tally.count += 1;
    this.#keys.set(key, tally);
  }

  #forget(key: string): void {
    this.#busy.delete(key);
    const tally = this.#keys.get(key);
    if (tally === undefined) return;
    tally.count -= 1;
    this.#keys.delete(key);
  }
}

/** The phase index has the same keys as the label `running`, and also tells their groups. */
function surveysOf({ decision: { prefix, where } }: Sweep): Survey[] {
  const indexesOf = (labels: LabelFilter): Survey['index'][] =>
    labels.status === 'running' ? ['ready', 'delayed', 'unsure'] : [labels];
  return where.flatMap(indexesOf).map((index) => ({ prefix, index, after: null }));
}

function placeOf(status: string, group: PhaseGroup | null): Place {
  if (status === 'held' || status === 'failed') return status;
  return group === 'ready' || group === 'delayed' ? group : 'unsure';
}
