/** The owner's side of `remove` (E446): deletes those runs of a page whose keys are in this process's partitions. */

import { committedKey } from '../../../../core/events/entries/viewed-key.ts';
import { isAfterCutoff, type RemovalCutoff, type RemovalFate } from '../../../../core/events/scheduling/removal.ts';
import type { KeyAddress } from '../../../../core/events/scheduling/timers.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { RunDeleter, RunDeleterOptions } from './run-deleter.ts';

interface OwnRemovalsOptions extends RunDeleterOptions {
  readonly deleter: RunDeleter;
  /** Whether the retry or cancel of a selection covers the key's run, and has yet to reach it. */
  readonly awaitsCommand: (key: string) => boolean;
  /** Aborted when the sink closes. */
  readonly signal: AbortSignal;
  readonly onChange: () => void;
}

export class OwnRemovals {
  readonly #options: OwnRemovalsOptions;

  constructor(options: OwnRemovalsOptions) {
    this.#options = options;
  }

  /** @returns the fate of each key, or nothing if the store is loading, the commit is refused or the sink closes */
  async remove(keys: readonly string[], cutoff: RemovalCutoff): Promise<readonly RemovalFate[]> {
    const { intake, deleter, signal, onChange } = this.#options;
    intake.dropReassigned();
    const found = intake.store.mirror.attempt(() => keys.map((key) => this.#find(key, cutoff))) ?? [];
    const runs = found.filter((one) => typeof one === 'object').slice(0, deleter.runsMax);
    if (runs.length > 0) {
      const settled = new Promise<boolean>((resolve) => deleter.delete(runs, 'a removal', resolve));
      onChange();
      if (!(await raceAbort(settled, signal).catch(() => false))) return [];
    }
    return found.map((one) => {
      if (typeof one === 'string') return one;
      return runs.includes(one) ? 'removed' : 'elsewhere';
    });
  }

  /** Returns the run to delete, or the reason to skip this key. */
  #find(key: string, cutoff: RemovalCutoff): KeyAddress | RemovalFate {
    const { intake, kind, deleter, awaitsCommand, seams } = this.#options;
    const { scheduler, store } = intake;
    const home = store.mirror.read((records) => records.key(key)?.partition);
    // Only the owner's store is sure to be up to date.
    if (home === undefined)
      return !store.isShared || scheduler.timers.partitionOfKey(key) !== null ? 'gone' : 'elsewhere';
    const partition = deleter.partitionOf(home);
    if (partition === null) return 'elsewhere';
    const endedAtMs = deleter.endedAtMsOf(key);
    if (endedAtMs === undefined || awaitsCommand(key)) return 'spared';
    const run = store.mirror.read((records) => {
      const viewed = committedKey(records, key);
      return { ...kind.expiry.originOf(viewed), status: viewed.labels.status, endedAtMs };
    });
    const readTo = scheduler.timers.nextOf(run.partition ?? partition);
    if (isAfterCutoff(run, cutoff, { wallMs: seams.clock.now(), readTo })) return 'spared';
    return deleter.isIdle(key) ? { partition, key } : 'busy';
  }
}
