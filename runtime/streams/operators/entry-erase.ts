/**
 * Deletes the entries of erased keys from the tables of operators, a page of names at a time, because a table may not fit into memory.
 *
 * Each call continues where the last one has ended. A commit may be refused, so the search repeats until it finds nothing.
 */

import type { KeyMatcher } from '../../../core/events/envelope/key-selection.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import { isShared, SPLIT_CHANGES_MAX } from '../../../core/events/operators/shared-entries.ts';
import type { OperatorHost } from '../../../core/hooks/operator-host.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';

const PAGE_NAMES = 250;

interface EntryEraseOptions {
  readonly keys: KeyMatcher;
  readonly chain: OperatorHost;
  /** How many entries one commit may change. */
  readonly changesMax: number;
  readonly clock: Clock;
}

export class EntryErase {
  readonly #options: EntryEraseOptions;
  /** A state that is loaded again is searched again. */
  readonly #searches = new WeakMap<PartitionState, { at: number; from: string; hasFound: boolean }>();

  constructor(options: EntryEraseOptions) {
    this.#options = options;
  }

  /** @returns false if the state has no more such entries @throws OperatorError, or the state's failure */
  async deleteSome(state: PartitionState): Promise<boolean> {
    const { keys, chain, changesMax, clock } = this.#options;
    // An operator may change one more entry for each that is deleted.
    const pageMax = Math.max(1, Math.min(PAGE_NAMES, changesMax >>> 1));
    const search = this.#searches.get(state) ?? { at: 0, from: '', hasFound: false };
    this.#searches.set(state, search);
    while (state.changedKeys === 0 || state.changedKeys + 2 * pageMax <= changesMax) {
      const table = state.tables[search.at];
      if (table === undefined) {
        if (state.changedKeys > 0 || !search.hasFound) break;
        Object.assign(search, { at: 0, hasFound: false });
        continue;
      }
      const names = chain.canErase(search.at) ? table.names(search.from, pageMax) : [];
      if (chain.erase(keys, state, { at: search.at, names }) > 0) search.hasFound = true;
      for (const name of names.filter(isShared)) {
        // The next call reads this page again.
        if (state.changedKeys > 0 && state.changedKeys + SPLIT_CHANGES_MAX > changesMax) return true;
        if (chain.split(keys, state, { at: search.at, name })) search.hasFound = true;
      }
      if (state.failure !== null) throw state.failure;
      if (names.length < pageMax) Object.assign(search, { at: search.at + 1, from: '' });
      else search.from = `${names.at(-1)}\0`;
      if (isTurnOver(clock)) await takeTurn();
    }
    return state.changedKeys > 0;
  }
}
