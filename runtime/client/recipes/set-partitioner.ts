/**
 * SetPartitioner: divides a set of keys among the members of a group, so that one member works on each key, and few keys
 * move when a member joins or leaves (Curator's SetPartitioner). A ring assigns the keys
 * (core/client/recipes/partition-rule.ts); a lock for each key makes sure that it has one holder at a time
 * (core/client/recipes/lock-rule.ts, R1).
 *
 * Layout: `<path>/members/<id>`, ephemeral, and below `<path>/owners/<key, URI-encoded>` a line as in InterProcessMutex.
 *
 * Costs: one znode and two watches for each key of a member; each member also watches all members.
 */

import type { Observable } from 'rxjs';
import { partitionVerdict } from '../../../core/client/recipes/partition-rule.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { childOf } from '../requests/path.ts';
import { isClosing } from '../session/session-states.ts';
import { ChildrenCache } from './children-cache.ts';
import type { Hold } from './hold.ts';
import { Latest } from './latest.ts';
import type { AclOptions } from './parents.ts';
import { PendingWork } from './pending-work.ts';
import { PersistentNode } from './persistent-node.ts';
import { waitForTurn } from './place-in-line.ts';
import { makeGuid } from './protected-create.ts';

/** Options for dividing a set of keys among processes. */
export interface SetPartitionerOptions extends AclOptions {
  /** Unique in the group. Default: a GUID. */
  readonly id?: string | undefined;
  /**
   * Called with the keys that are about to move to other members, while you still hold them. Finish your work on them:
   * they are released when the promise settles. It is not called for keys that are lost because the session is in
   * doubt; their holds' signals abort instead.
   */
  readonly onRelease?: ((keys: readonly string[]) => Promise<void> | void) | undefined;
}

type Holds = ReadonlyMap<string, Hold>;

/** A key that the ring assigns to this member: it is held, or waited for. */
interface Claim {
  readonly giveUp: AbortController;
  hold: Hold | null;
}

/**
 * Divides a set of keys among the members of a group, so that each key has one owner at a time.
 *
 *     const partitioner = new SetPartitioner(client, '/shards', ['a', 'b', 'c'], { onRelease: (keys) => finish(keys) });
 *     partitioner.held$.subscribe((held) => workOn(held));
 *     await partitioner.start();
 *
 * All members must pass the same keys. A hold alone does not protect a key's data. Use its token: see `FencingToken`.
 */
export class SetPartitioner {
  readonly id: string;
  readonly path: string;
  readonly #client: Client;
  readonly #keys: readonly string[];
  readonly #options: SetPartitionerOptions;
  readonly #member: PersistentNode;
  readonly #members: ChildrenCache;
  readonly #held = new Latest<Holds>(new Map());
  readonly #claims = new Map<string, Claim>();
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  #starting: Promise<void> | null = null;
  #knowsAll = false;

  /** Sends no requests. @throws EnsembleError BAD_ARGUMENTS for an invalid id */
  constructor(client: Client, path: string, keys: readonly string[], options: SetPartitionerOptions = {}) {
    checkOptionNames('SetPartitioner', options, ['id', 'onRelease', 'acl']);
    this.id = options.id ?? makeGuid(client.clock);
    if (this.id === '' || this.id.includes('/')) {
      throw new EnsembleError('BAD_ARGUMENTS', path, `"${this.id}" cannot be a member's id: give one without slashes`);
    }
    this.path = path;
    this.#client = client;
    this.#keys = keys;
    this.#options = options;
    this.#member = new PersistentNode(client, childOf(`${path}/members`, this.id), { acl: options.acl });
    this.#members = new ChildrenCache(client, `${path}/members`);
  }

  /**
   * Joins the group, and resolves once this member is in it. Its keys arrive later, when the other members release
   * them. If a member with this id already exists, it waits for that member to leave. Idempotent.
   * @throws EnsembleError SESSION_EXPIRED, also if the partitioner is closed first; or a server error such as NO_AUTH
   * @example
   * const partitioner = new SetPartitioner(client, '/shards', ['a', 'b', 'c']);
   * await partitioner.start();
   * await partitioner.close();
   */
  start(): Promise<void> {
    this.#starting ??= this.#start();
    return this.#starting;
  }

  /**
   * The current holds of this member, by key.
   * @example
   * const partitioner = new SetPartitioner(client, '/shards', ['a', 'b', 'c']);
   * partitioner.held.size; // → 0
   */
  get held(): Holds {
    return this.#held.value;
  }

  /**
   * Emits this member's holds now and after each change. Hot. Completes on `close`, and errors with SESSION_EXPIRED if
   * the session is lost.
   * @example
   * import { filter, firstValueFrom } from 'rxjs';
   * const partitioner = new SetPartitioner(client, '/shards', ['a', 'b', 'c']);
   * await partitioner.start();
   * const all = await firstValueFrom(partitioner.held$.pipe(filter((held) => held.size === 3)));
   * [...all.keys()].sort(); // → ['a', 'b', 'c']
   * await partitioner.close();
   */
  get held$(): Observable<Holds> {
    return this.#held.asObservable();
  }

  /**
   * Releases all keys (after `onRelease`), leaves the group, and waits until its znodes are gone. Idempotent.
   * @example
   * const partitioner = new SetPartitioner(client, '/shards', ['a', 'b', 'c']);
   * await partitioner.start();
   * await partitioner.close();
   * partitioner.held.size; // → 0
   */
  async close(): Promise<void> {
    if (!this.#closing.signal.aborted) {
      this.#closing.abort();
      await this.#members.close();
      this.#pending.add(this.#release([...this.#claims.keys()]));
      this.#pending.add(this.#member.close());
    }
    await this.#pending.settled();
    this.#held.complete();
  }

  async #start(): Promise<void> {
    // If it is removed, the others ignore this member until it exists again.
    this.#member.created$.subscribe({ error: (error: unknown) => this.#fail(error) });
    this.#member.start();
    await this.#member.untilCreated();
    this.#members.events$.subscribe({
      next: (event) => {
        // Wait until all members are known; otherwise this member could claim all keys.
        this.#knowsAll ||= event.type === 'initialized';
        if (this.#knowsAll && event.type !== 'updated') this.#consider();
      },
      error: (error: unknown) => this.#fail(error),
      complete: () => this.#onEnd(),
    });
    await this.#members.start();
  }

  #consider(): void {
    if (this.#closing.signal.aborted) return;
    const members = [...this.#members.current.keys()];
    const question = { keys: this.#keys, members, self: this.id, asked: this.#claims.keys() };
    const { release, claim } = partitionVerdict(question);
    if (release.length > 0) this.#pending.add(this.#release(release));
    for (const key of claim) this.#pending.add(this.#claim(key));
  }

  /** Releases held keys after `onRelease`, and stops waiting for the others at once. */
  async #release(keys: readonly string[]): Promise<void> {
    const claims = keys.flatMap((key) => this.#claims.get(key) ?? []);
    for (const key of keys) this.#claims.delete(key);
    for (const { giveUp, hold } of claims) if (hold === null) giveUp.abort();
    const held = keys.filter((key) => this.#held.value.has(key));
    if (held.length === 0) return;
    try {
      await this.#options.onRelease?.(held);
    } finally {
      this.#forget(held);
      await Promise.all(claims.map(({ hold }) => hold?.release()));
    }
  }

  async #claim(key: string): Promise<void> {
    const claim: Claim = { giveUp: new AbortController(), hold: null };
    this.#claims.set(key, claim);
    const parent = `${this.path}/owners/${encodeURIComponent(key).replaceAll('.', '%2E')}`;
    const line = { parent, name: 'lock-', data: this.id, acl: this.#options.acl, pending: this.#pending };
    try {
      const hold = await waitForTurn(this.#client, line, { signal: claim.giveUp.signal });
      // The key was released in the meantime.
      if (this.#claims.get(key) !== claim) return await hold.release();
      claim.hold = hold;
      hold.signal.addEventListener('abort', () => this.#onLost(key, claim), { once: true });
      this.#held.set(new Map(this.#held.value).set(key, hold));
    } catch (error) {
      if (claim.giveUp.signal.aborted) return;
      this.#claims.delete(key);
      this.#fail(error);
    }
  }

  /** The session is in doubt, or the znode was removed. If the key is still assigned to this member, claim it again. */
  #onLost(key: string, claim: Claim): void {
    if (this.#claims.get(key) !== claim) return;
    this.#claims.delete(key);
    this.#forget([key]);
    this.#consider();
  }

  #forget(keys: readonly string[]): void {
    const held = new Map(this.#held.value);
    for (const key of keys) held.delete(key);
    if (held.size < this.#held.value.size) this.#held.set(held);
  }

  /** The cache of members has ended, because this or the client was closed. */
  #onEnd(): void {
    if (!this.#closing.signal.aborted) this.#held.complete();
  }

  #fail(error: unknown): void {
    if (isClosing(this.#client, error)) this.#held.complete();
    else if (!this.#closing.signal.aborted) this.#held.fail(error);
  }
}
