/**
 * GroupMember: a member of a group, and the list of all members. A member is in the group from `start` until `close`, or
 * until its session ends.
 *
 * Layout: `<path>/<id>`, ephemeral, holding the member's data, as in Curator. After each change, every member reads the
 * whole group again, so it is for groups of up to a few hundred.
 */

import type { Observable } from 'rxjs';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { filter } from '../../kit/rxjs.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import type { Data } from '../requests/data.ts';
import { childOf } from '../requests/path.ts';
import { unlessAbsent } from '../requests/unless-absent.ts';
import { isClosing } from '../session/session-states.ts';
import type { WatchListener } from '../watches/watches.ts';
import { RECEIPT } from './compare-and-set.ts';
import { ANCHOR } from './containers.ts';
import { Latest } from './latest.ts';
import { persist } from './persist.ts';
import { PersistentNode } from './persistent-node.ts';
import { type ClientSource, Sessions } from './sessions.ts';
import { readOnChange, type WaitOptions } from './wakeup.ts';

/** Each member's data by id, sorted by id. */
export type GroupMembers = ReadonlyMap<string, Buffer>;

/** Options for joining a group. */
export interface GroupMemberOptions {
  /** The data of the member's znode. Default: none. */
  readonly data?: Data | undefined;
  readonly acl?: readonly Acl[] | undefined;
}

/**
 * Registers a member in a group, and tracks the other members. Suits groups of up to a few hundred.
 *
 *     const member = new GroupMember(() => connect('localhost:2181'), '/workers', 'worker-1', { data: '10.0.0.7' });
 *     member.start();
 *     member.members$.subscribe((members) => console.log([...members.keys()]));
 *     await member.close();
 */
export class GroupMember {
  readonly path: string;
  readonly id: string;
  readonly #sessions: Sessions;
  readonly #node: PersistentNode;
  readonly #members = new Latest<GroupMembers | null>(null);
  readonly #closing = sharedAbort();
  #running: Promise<void> | null = null;

  /** Sends no requests. @param id  the member's name: unique in the group, and without slashes */
  constructor(source: ClientSource, path: string, id: string, options: GroupMemberOptions = {}) {
    checkOptionNames('GroupMember', options, ['data', 'acl']);
    this.path = path;
    this.id = id;
    this.#sessions = new Sessions(source);
    this.#node = new PersistentNode(this.#sessions, childOf(path, id), options);
  }

  /**
   * Joins the group and starts watching it. Idempotent.
   * @example
   * const member = new GroupMember(client, '/workers', 'worker-1', { data: '10.0.0.7' });
   * member.start();
   * await member.untilJoined();
   * await member.close();
   */
  start(): void {
    this.#node.start();
    this.#running ??= this.#run();
  }

  /**
   * Resolves once this member is in the group. Throws like `PersistentNode.untilCreated`.
   * @example
   * const member = new GroupMember(client, '/workers', 'worker-1', { data: '10.0.0.7' });
   * member.start();
   * await member.untilJoined({ signal: AbortSignal.timeout(60_000) });
   * (await client.getData('/workers/worker-1')).data?.toString(); // → '10.0.0.7'
   * await member.close();
   */
  async untilJoined(options: WaitOptions = {}): Promise<void> {
    checkOptionNames('untilJoined', options, ['signal']);
    await this.#node.untilCreated(options);
  }

  /**
   * Emits the group's members, starting with the first read. Hot. Rapid changes may be skipped, but the latest state
   * always arrives. Completes when the member or its client is closed. Errors with SESSION_EXPIRED if the session ends
   * and is not replaced, or with a server error such as NO_AUTH.
   * @example
   * import { filter, firstValueFrom } from 'rxjs';
   * const member = new GroupMember(client, '/workers', 'worker-1', { data: '10.0.0.7' });
   * member.start();
   * const members = await firstValueFrom(member.members$.pipe(filter(({ size }) => size === 1)));
   * [...members.keys()]; // → ['worker-1']
   * await member.close();
   */
  get members$(): Observable<GroupMembers> {
    return this.#members.asObservable().pipe(filter((members) => members !== null));
  }

  /**
   * Reads the group's members from the server.
   * @example
   * const member = new GroupMember(client, '/workers', 'worker-1', { data: '10.0.0.7' });
   * member.start();
   * await member.untilJoined();
   * [...(await member.currentMembers()).keys()]; // → ['worker-1']
   * await member.close();
   */
  async currentMembers(options: WaitOptions = {}): Promise<GroupMembers> {
    checkOptionNames('currentMembers', options, ['signal']);
    const { signal } = options;
    return readMembers(this.#sessions.client, this.path, { signal });
  }

  /**
   * Replaces the data of this member's znode.
   * @example
   * const member = new GroupMember(client, '/workers', 'worker-1', { data: '10.0.0.7' });
   * member.start();
   * await member.untilJoined();
   * await member.setThisData('10.0.0.8');
   * (await member.currentMembers()).get('worker-1')?.toString(); // → '10.0.0.8'
   * await member.close();
   */
  setThisData(data: Data): Promise<void> {
    return this.#node.setData(data);
  }

  /**
   * Leaves the group. Idempotent, and never rejects.
   * @example
   * const member = new GroupMember(client, '/workers', 'worker-1', { data: '10.0.0.7' });
   * member.start();
   * await member.untilJoined();
   * await member.close();
   * await client.exists('/workers/worker-1'); // → null
   */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all([this.#node.close(), this.#running]);
    this.#members.complete();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;
    try {
      for (let client: Client | null = this.#sessions.client; client !== null; client = this.#sessions.after(client)) {
        await this.#follow(client);
      }
      throw new EnsembleError('SESSION_EXPIRED', this.path);
    } catch (error) {
      if (!signal.aborted) this.#members.fail(error);
    }
  }

  /** Until the session ends. */
  async #follow(client: Client): Promise<void> {
    try {
      await followMembers(client, this.path, (members) => this.#members.set(members), this.#closing.signal);
    } catch (error) {
      if (isClosing(client, error)) this.#members.complete();
      if (!isOutcome(error, 'SESSION_EXPIRED') || client.state !== 'lost') throw error;
    }
  }
}

/** Reads a group, and again after each change. @throws like `readOnChange` */
export function followMembers(
  client: Client,
  path: string,
  onMembers: (members: GroupMembers) => void,
  signal: AbortSignal,
): Promise<never> {
  let members: GroupMembers = new Map();
  const read = async (watch: WatchListener): Promise<void> => {
    members = await readMembers(client, path, { watch, signal });
    onMembers(members);
  };
  const unwatch = (watch: WatchListener): void => {
    client.removeWatch(path, watch);
    for (const id of members.keys()) client.removeWatch(childOf(path, id), watch);
  };
  return readOnChange(client, { read, unwatch }, signal);
}

interface MembersRead extends WaitOptions {
  readonly watch?: WatchListener | undefined;
}

async function readMembers(client: Client, path: string, { watch, signal }: MembersRead): Promise<GroupMembers> {
  const ids = await readIds(client, path, { watch, signal });
  const data = await Promise.all(ids.map((id) => readData(client, childOf(path, id), { watch, signal })));
  const members = new Map<string, Buffer>();
  for (const [index, id] of ids.entries()) {
    const held = data[index];
    if (held !== null && held !== undefined) members.set(id, held);
  }
  return members;
}

async function readIds(client: Client, path: string, { watch, signal }: MembersRead): Promise<readonly string[]> {
  for (;;) {
    const found = await unlessAbsent(persist(client, () => client.getChildren(path, { watch, signal }), signal));
    if (found !== null) return found.children.filter(isMember).toSorted();
    // There was no member yet, or the container was removed after the last one.
    if ((await persist(client, () => client.exists(path, { watch, signal }), signal)) === null) return [];
  }
}

/** A value at the group's own path brings other children. */
function isMember(name: string): boolean {
  return name !== ANCHOR && !name.startsWith(RECEIPT);
}

/** null if the member has left since the ids were read. */
async function readData(client: Client, path: string, { watch, signal }: MembersRead): Promise<Buffer | null> {
  const found = await unlessAbsent(persist(client, () => client.getData(path, { watch, signal }), signal));
  return found === null ? null : (found.data ?? Buffer.alloc(0));
}
