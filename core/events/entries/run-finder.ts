/**
 * Finds and counts runs by phase (E403). The label `status` has those that are held or have ended, and the phase index has the others.
 * Only the runs that the index is unsure about are read. Use it within one step of the store, after the index has caught up.
 */

import type { KeyFilter } from '../labels/label-index.ts';
import type { LabelFilter } from '../labels/labels.ts';
import { type CancelledRuns, cancelledCandidates, filterWithCancelled } from '../state/cancelled-runs.ts';
import type { KeyStore } from '../state/key-store.ts';
import { firstKeys, type KeyRange } from '../store/ordered-store.ts';
import { isEnd, noRuns, type PhaseCounts, type RunPhase } from './run-listing.ts';

const LABELLED_PHASES = ['held', 'done', 'failed', 'cancelled'] as const;

interface Present {
  /** The keys with a task that runs, in any process. */
  readonly running: ReadonlySet<string>;
  /** Null unless the cancel of a selection is open. */
  readonly cancelled: CancelledRuns | null;
  readPhase(key: string): RunPhase | undefined;
}

export class RunFinder {
  readonly #records: KeyStore;
  readonly #present: Present;

  constructor(records: KeyStore, present: Present) {
    this.#records = records;
    this.#present = present;
  }

  /** Selects the runs that have these labels, and this phase if you pass one. */
  filter(where: LabelFilter, phase: RunPhase | undefined): KeyFilter {
    const { cancelled } = this.#present;
    const labelled =
      cancelled === null || Object.keys(where).length === 0
        ? this.#records.filter(where)
        : filterWithCancelled(this.#records.labels, where, cancelled);
    if (phase === undefined) return labelled;
    return {
      candidates: (range) => this.#candidates(phase, range),
      matches: (key) => labelled.matches(key) && this.phaseOf(key) === phase,
    };
  }

  /** Undefined if the key has no run. */
  phaseOf(key: string): RunPhase | undefined {
    if (this.#present.cancelled?.has(key)) return 'cancelled';
    const group = this.#records.phases.groupOf(key);
    if (group === 'unsure') return this.#present.readPhase(key);
    if (group === 'suspended' || group === 'held') return group;
    if (group === null) {
      const status = this.#records.labels.labelOf(key, 'status');
      return LABELLED_PHASES.find((phase) => phase === status);
    }
    if (this.#present.running.has(key)) return 'running';
    return group === 'ready' ? 'waiting' : 'delayed';
  }

  /** Counts all runs, except those that the index is unsure about. */
  countSure(): PhaseCounts {
    const { phases, labels } = this.#records;
    const counts = noRuns();
    counts.waiting = phases.countOf('ready');
    for (const group of ['delayed', 'suspended', 'held'] as const) counts[group] = phases.countOf(group);
    for (const status of LABELLED_PHASES) counts[status] += labels.countOf('status', status);
    for (const key of this.#present.running) {
      const group = phases.groupOf(key);
      if ((group !== 'ready' && group !== 'delayed') || this.#present.cancelled?.has(key)) continue;
      counts[group === 'ready' ? 'waiting' : 'delayed'] -= 1;
      counts.running += 1;
    }
    const { ready = 0, delayed = 0, held = 0, failed = 0 } = this.#present.cancelled?.counts() ?? {};
    counts.waiting -= ready;
    counts.delayed -= delayed;
    counts.held -= held;
    counts.failed -= failed;
    counts.cancelled += ready + delayed + held + failed;
    return counts;
  }

  #candidates(phase: RunPhase, range: KeyRange): string[] {
    const { labels, phases } = this.#records;
    if (phase === 'cancelled' && this.#present.cancelled !== null) return cancelledCandidates(labels, range);
    if (isEnd(phase)) return labels.candidates({ status: phase }, range);
    return firstKeys([...this.#openKeys(phase, range), ...phases.keysIn('unsure', range)], range);
  }

  #openKeys(phase: Exclude<RunPhase, 'done' | 'failed' | 'cancelled'>, range: KeyRange): string[] {
    const { labels, phases } = this.#records;
    const { running } = this.#present;
    switch (phase) {
      case 'running':
        return [...running].filter((key) => key >= range.from && key < range.before);
      case 'waiting':
        return phases
          .keysIn('ready', { ...range, limit: range.limit + running.size })
          .filter((key) => !running.has(key));
      case 'held':
        return [...labels.candidates({ status: phase }, range), ...phases.keysIn(phase, range)];
      default:
        return phases.keysIn(phase, range);
    }
  }
}
