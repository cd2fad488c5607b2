/**
 * Lists sequential znodes with what their order needs: their names, and the czxid of each whose number is spent
 * (core/client/recipes/sequence.ts). As long as there are numbers, that is one read; beyond their end, one more for each
 * znode that is not known yet.
 */

import { placeIn } from '../../../core/client/recipes/contender.ts';
import { type Czxids, hasSpentNumber, NO_CZXIDS } from '../../../core/client/recipes/sequence.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Client } from '../client.ts';
import type { ReadOptions } from '../requests/call-options.ts';
import { childOf } from '../requests/path.ts';
import { persist } from './persist.ts';

export interface NumberedChildren {
  readonly names: readonly string[];
  readonly czxids: Czxids;
}

/** The maximum number of concurrent reads. */
const READS_MAX = 500;
/** A name with a GUID in it is given once, so its czxid stays what it is. */
const GIVEN_ONCE = '_c_';

/**
 * @param known  czxids of an earlier list, which are not asked for again
 * @throws EnsembleError NO_NODE if the parent does not exist
 */
export async function listNumbered(
  client: Client,
  parent: string,
  { signal, watch }: ReadOptions = {},
  known: Czxids = NO_CZXIDS,
): Promise<NumberedChildren> {
  const { children } = await persist(client, () => client.getChildren(parent, { signal, watch }), signal);
  const spent = children.filter(hasSpentNumber);
  if (spent.length === 0) return { names: children, czxids: NO_CZXIDS };
  const czxids = new Map<string, number>();
  const czxidOf = async (name: string): Promise<void> => {
    const told = placeIn(name) ?? (name.startsWith(GIVEN_ONCE) ? known.get(name) : undefined);
    const czxid = told ?? (await persist(client, () => client.exists(childOf(parent, name))))?.czxid;
    if (czxid !== undefined) czxids.set(name, czxid);
  };
  for (let at = 0; at < spent.length; at += READS_MAX) {
    await raceAbort(Promise.all(spent.slice(at, at + READS_MAX).map(czxidOf)), signal);
  }
  // Without a czxid it has gone meanwhile.
  return { names: children.filter((name) => !hasSpentNumber(name) || czxids.has(name)), czxids };
}
