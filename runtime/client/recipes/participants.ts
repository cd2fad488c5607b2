/** The contenders in a line: their znodes in order, and the ids that they hold. */

import { lineOf } from '../../../core/client/recipes/contender.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { listNumbered } from './numbered-children.ts';
import { persist } from './persist.ts';
import type { WaitOptions } from './wakeup.ts';

/** A candidate in a leader election. */
export interface Participant {
  /** The data of its znode, as a string. */
  readonly id: string;
  /** Whether it was the leader when the participants were read. */
  readonly isLeader: boolean;
  /** The path of its znode. */
  readonly path: string;
}

/** The paths of all holders and waiting clients, in the order of the line; empty if there is no line. */
export async function listLine(
  client: Client,
  parent: string,
  { signal }: WaitOptions = {},
): Promise<readonly string[]> {
  const found = await unlessAbsent(listNumbered(client, parent, { signal }));
  return lineOf(found?.names ?? [], found?.czxids).map(({ name }) => childOf(parent, name));
}

/** The participants, without those that leave before their ids are read. */
export async function listParticipants(
  client: Client,
  parent: string,
  { signal }: WaitOptions = {},
): Promise<readonly Participant[]> {
  const paths = await listLine(client, parent, { signal });
  const ids = await Promise.all(paths.map((path) => idAt(client, path, signal)));
  const present = paths.flatMap((path, index) => {
    const id = ids[index];
    return id === null || id === undefined ? [] : [{ path, id }];
  });
  return present.map((participant, index) => ({ ...participant, isLeader: index === 0 }));
}

async function idAt(client: Client, path: string, signal: AbortSignal | undefined): Promise<string | null> {
  const found = await unlessAbsent(persist(client, () => client.getData(path, { signal }), signal));
  return found === null ? null : (found.data?.toString('utf8') ?? '');
}
