/**
 * Chooses the next instance of a service (Curator's ProviderStrategy), from the available instances in a fixed order
 * and the last choice. Returns null if the list is empty.
 *
 * How a provider picks an instance. `roundRobin` takes each in turn, `random` takes any, and `sticky` keeps the same
 * one until it disappears.
 */

export type ProviderStrategy = 'roundRobin' | 'random' | 'sticky';

export interface Choice {
  /** Instances offered so far. */
  readonly count: number;
  /** The one offered last; null: none. */
  readonly lastId: string | null;
}

export const NO_CHOICE: Choice = Object.freeze({ count: 0, lastId: null });

/**
 * @param random  from [0, 1)
 * @returns the index of the chosen one in `ids`; -1 if `ids` is empty
 */
export function chooseNext(
  strategy: ProviderStrategy,
  ids: readonly string[],
  { count, lastId, random }: Choice & { readonly random: number },
): number {
  if (ids.length === 0) return -1;
  const drawn = Math.floor(random * ids.length);
  switch (strategy) {
    case 'roundRobin':
      return count % ids.length;
    case 'random':
      return drawn;
    case 'sticky': {
      const same = lastId === null ? -1 : ids.indexOf(lastId);
      return same < 0 ? drawn : same;
    }
  }
}
