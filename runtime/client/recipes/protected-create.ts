/**
 * Creates a sequential znode exactly once (requests/exactly-once.ts): a GUID in its name shows that it is ours. Without it,
 * a znode whose creation was never answered would stay in a lock's line until the session ends, and block everyone behind
 * it. Names and method are the same as in Curator (`_c_<guid>-`), so that its tools work too.
 */

import { numberIn, placeText } from '../../../core/client/recipes/contender.ts';
import { isSpentNumber } from '../../../core/client/recipes/sequence.ts';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { baseName } from '../../../core/kit/path.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import type { Client } from '../client.ts';
import type { Data } from '../requests/data.ts';
import { writeOnce } from '../requests/exactly-once.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import type { SessionClock } from '../session/clock.ts';
import { createBelow } from './parents.ts';
import { type PendingWork, removeZnode } from './pending-work.ts';
import { persist } from './persist.ts';

interface ProtectedCreate {
  readonly parent: string;
  /** The text between the GUID and the number, for example `lock-`. */
  readonly name: string;
  readonly mode: 'ephemeralSequential' | 'persistentSequential';
  /** The path of a sequential znode. If it still exists, the new one gets the same number, and is ephemeral. */
  readonly beside?: string | undefined;
  readonly data?: Data | undefined;
  readonly acl?: readonly Acl[] | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Waits for the end of the creation. If the signal aborts but the znode is created anyway, it is removed. */
  readonly pending: PendingWork;
}

/**
 * @returns the path of the new znode
 * @throws EnsembleError SESSION_EXPIRED, NO_AUTH …, or the signal's reason
 */
export async function createProtected(client: Client, options: ProtectedCreate): Promise<string> {
  const { signal, pending } = options;
  signal?.throwIfAborted();
  const creating = pending.add(create(client, options));
  try {
    return await raceAbort(creating, signal);
  } catch (error) {
    if (signal?.aborted === true) pending.add(creating.then((path) => removeZnode(client, path)));
    throw error;
  }
}

async function create(client: Client, options: ProtectedCreate): Promise<string> {
  const { parent, name, mode, beside, data = null, acl, signal } = options;
  const prefix = `_c_${makeGuid(client.clock)}-`;
  const requested = childOf(parent, prefix + name);
  const send = async (): Promise<string> => {
    signal?.throwIfAborted();
    const own = { prefix: childOf(parent, prefix), name, data, acl };
    const made = beside === undefined ? null : await createBeside(client, beside, own);
    return made ?? (await client.create(requested, data, { mode, acl }));
  };
  const write = { send, find: () => find(client, parent, prefix) };
  return createBelow(client, requested, () => writeOnce(write, (call) => persist(client, call)), { acl });
}

interface BesideCreate {
  /** Path of the new znode up to its GUID. */
  readonly prefix: string;
  readonly name: string;
  readonly data: Data;
  readonly acl: readonly Acl[] | undefined;
}

/** @returns null if the other znode is gone; nothing was created then */
async function createBeside(
  client: Client,
  beside: string,
  { prefix, name, data, acl }: BesideCreate,
): Promise<string | null> {
  const number = numberIn(baseName(beside));
  const writer = isSpentNumber(Number(number)) ? await client.exists(beside) : undefined;
  if (writer === null) return null;
  const path = `${prefix}${writer === undefined ? '' : placeText(writer.czxid)}${name}${number}`;
  const made = client.multi([
    { type: 'check', path: beside, version: -1 },
    { type: 'create', path, data, mode: 'ephemeral', acl },
  ]);
  return (await unlessAbsent(made)) === null ? null : path;
}

async function find(client: Client, parent: string, prefix: string): Promise<string | null> {
  await client.sync(parent);
  const found = await unlessAbsent(client.getChildren(parent));
  const name = found?.children.find((child) => child.startsWith(prefix));
  return name === undefined ? null : childOf(parent, name);
}

/** A random UUID, version 4, from the client's random numbers, so that the seed of a simulation determines it. */
export function makeGuid(clock: Pick<SessionClock, 'random'>): string {
  const hex = Array.from({ length: 8 }, () =>
    Math.floor(clock.random() * 0x10000)
      .toString(16)
      .padStart(4, '0'),
  ).join('');
  const variant = (8 + Math.floor(clock.random() * 4)).toString(16);
  const groups = [hex.slice(0, 8), hex.slice(8, 12), `4${hex.slice(13, 16)}`, `${variant}${hex.slice(17, 20)}`];
  return [...groups, hex.slice(20)].join('-');
}
