/**
 * PersistentNode: a znode that is created again when it is removed, and, given a function that connects, when the session
 * ends.
 *
 *     start ─▶ make ──made──▶ there ──removed──▶ make
 *               │ another client's: wait until it is gone, then again
 *               └ session lost: next session, if there is one
 *
 * It does not touch a znode of that name that belongs to another session, but removes one of its own earlier sessions.
 */

import type { Observable } from 'rxjs';
import type { Acl } from '../../../core/ensemble/jute/acl.ts';
import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { formatSessionId, isNoSession } from '../../../core/kit/ids.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { baseName } from '../../../core/kit/path.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { filter } from '../../kit/rxjs.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { type Data, toBytes } from '../requests/data.ts';
import { parentOf } from '../requests/path.ts';
import { isClosing } from '../session/session-states.ts';
import { Latest } from './latest.ts';
import { createBelow } from './parents.ts';
import { PendingWork, removeZnode } from './pending-work.ts';
import { persist } from './persist.ts';
import { createProtected } from './protected-create.ts';
import { type ClientSource, Sessions } from './sessions.ts';
import { untilGone, type WaitOptions, Wakeup } from './wakeup.ts';
import { ZnodeWatch } from './znode-watch.ts';

/** The options of a znode that is created again whenever it disappears. */
export interface PersistentNodeOptions {
  /**
   * Default `ephemeral`. With `ephemeralSequential`, the name is a GUID, the last part of the path, and a sequence
   * number that changes each time the znode is created. A `persistent` znode survives a crash, and `close` deletes it.
   */
  readonly mode?: 'ephemeral' | 'ephemeralSequential' | 'persistent' | undefined;
  /** The initial data. Default: none. */
  readonly data?: Data | undefined;
  readonly acl?: readonly Acl[] | undefined;
}

/** Another client may want a znode of the same name. */
type NamedMode = 'ephemeral' | 'persistent';

/**
 * A znode that is recreated whenever it is missing.
 *
 *     const node = new PersistentNode(() => connect('localhost:2181'), '/services/mail/1', { data: '10.0.0.7:25' });
 *     node.start();
 *     await node.untilCreated();
 *     await node.setData('10.0.0.8:25');
 *     await node.close();
 */
export class PersistentNode {
  readonly #requested: string;
  readonly #options: PersistentNodeOptions;
  readonly #sessions: Sessions;
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  readonly #path = new Latest<string | null>(null);
  #data: Uint8Array | null;
  #running: Promise<void> | null = null;

  /**
   * Sends no requests. Missing parents are created as containers.
   * @param source  a client, or a function that creates one. Other recipes pass their sessions.
   */
  constructor(source: ClientSource | Sessions, path: string, options: PersistentNodeOptions = {}) {
    checkOptionNames('PersistentNode', options, ['mode', 'data', 'acl']);
    this.#requested = path;
    this.#options = options;
    this.#sessions = source instanceof Sessions ? source : new Sessions(source);
    this.#data = toBytes(options.data ?? null);
  }

  /**
   * Creates the znode, and recreates it whenever it is deleted. Idempotent.
   * @example
   * const node = new PersistentNode(client, '/services/mail', { data: '10.0.0.7:25' });
   * node.start();
   * await node.untilCreated();
   * await node.close();
   */
  start(): void {
    this.#running ??= this.#run();
  }

  /**
   * The znode's path, or null while it does not exist.
   * @example
   * const node = new PersistentNode(client, '/services/mail', { data: '10.0.0.7:25' });
   * node.start();
   * node.path; // → null
   * await node.untilCreated();
   * node.path; // → '/services/mail'
   * await node.close();
   */
  get path(): string | null {
    return this.#path.value;
  }

  /**
   * Emits the path each time the znode is created. Hot, and replays the current path. Completes when the node or its
   * client is closed. Errors with SESSION_EXPIRED if the session is lost and not replaced, or with a server error such
   * as NO_AUTH.
   * @example
   * import { firstValueFrom } from 'rxjs';
   * const node = new PersistentNode(client, '/services/mail', { data: '10.0.0.7:25' });
   * node.start();
   * await firstValueFrom(node.created$); // → '/services/mail'
   * await node.close();
   */
  get created$(): Observable<string> {
    return this.#path.asObservable().pipe(filter((path) => path !== null));
  }

  /**
   * Resolves with the path once the znode exists.
   * @throws the errors of `created$`; SESSION_EXPIRED if the node is closed first
   * @example
   * const node = new PersistentNode(client, '/services/mail', { data: '10.0.0.7:25' });
   * node.start();
   * await node.untilCreated({ signal: AbortSignal.timeout(60_000) }); // → '/services/mail'
   * await node.close();
   */
  async untilCreated(options: WaitOptions = {}): Promise<string> {
    checkOptionNames('untilCreated', options, ['signal']);
    const { signal } = options;
    const ended = (): Error => new EnsembleError('SESSION_EXPIRED', this.#requested, 'the node was closed');
    return this.#path.until((path) => path !== null, { signal, ended });
  }

  /**
   * Replaces the znode's data, including for later recreations. Resolves once the data is written, or immediately if
   * the znode does not exist.
   * @example
   * const node = new PersistentNode(client, '/services/mail', { data: '10.0.0.7:25' });
   * node.start();
   * await node.untilCreated();
   * await node.setData('10.0.0.8:25');
   * (await client.getData('/services/mail')).data?.toString(); // → '10.0.0.8:25'
   * await node.close();
   */
  async setData(data: Data): Promise<void> {
    this.#data = toBytes(data);
    const path = this.#path.value;
    if (path !== null) await this.#write(this.#sessions.client, path);
  }

  /**
   * Deletes the znode, and closes any clients that it created. Idempotent, and never rejects.
   * @example
   * const node = new PersistentNode(client, '/services/mail', { data: '10.0.0.7:25' });
   * node.start();
   * await node.untilCreated();
   * await node.close();
   * await client.exists('/services/mail'); // → null
   */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
    this.#path.complete();
    await this.#pending.settled();
    await this.#sessions.close();
  }

  async #run(): Promise<void> {
    try {
      for (let client: Client | null = this.#sessions.client; client !== null; client = this.#sessions.after(client)) {
        await this.#keepIn(client);
      }
      throw new EnsembleError('SESSION_EXPIRED', this.#requested);
    } catch (error) {
      if (!this.#closing.signal.aborted) this.#path.fail(error);
    }
  }

  /** Until the session ends. */
  async #keepIn(client: Client): Promise<void> {
    try {
      for (;;) await this.#makeAndWatch(client);
    } catch (error) {
      if (isClosing(client, error)) this.#path.complete();
      if (!isOutcome(error, 'SESSION_EXPIRED') || client.state !== 'lost') throw error;
    }
  }

  /** Until it is removed. */
  async #makeAndWatch(client: Client): Promise<void> {
    const { signal } = this.#closing;
    const data = this.#data;
    const path = await this.#make(client, data);
    const watch = new ZnodeWatch(client, path);
    const wakeup = new Wakeup();
    watch.onGone = wakeup.ring;
    const stopListening = client.onState(wakeup.ring);
    try {
      if ((await watch.start(signal)) === null) return;
      this.#path.set(path);
      if (data !== this.#data) await this.#write(client, path);
      await this.#untilRemoved(client, watch, wakeup);
    } finally {
      stopListening();
      watch.stop();
      this.#path.set(null);
      if (signal.aborted) this.#pending.add(removeZnode(client, path));
    }
  }

  async #untilRemoved(client: Client, watch: ZnodeWatch, wakeup: Wakeup): Promise<void> {
    while (!watch.isOver) {
      await wakeup.wait(this.#closing.signal);
      if (client.state === 'lost' || client.state === 'closed') throw new EnsembleError('SESSION_EXPIRED', watch.path);
    }
  }

  /** @returns the path of the znode that is there now, with these data or later ones */
  async #make(client: Client, data: Uint8Array | null): Promise<string> {
    const { mode = 'ephemeral', acl } = this.#options;
    const { signal } = this.#closing;
    const path = this.#requested;
    if (mode === 'ephemeralSequential') {
      const place = { parent: parentOf(path), name: baseName(path), mode };
      return createProtected(client, { ...place, data, acl, signal, pending: this.#pending });
    }
    while (!(await this.#tryCreate(client, mode, data))) {
      const stat = await persist(client, () => client.exists(path, { signal }), signal);
      if (stat === null) continue;
      if (isOurs(client, stat, mode)) {
        // The answer to its creation was lost, or it was there before us: it may hold other data.
        await this.#write(client, path);
        break;
      }
      if (this.#sessions.isEarlier(stat.ephemeralOwner)) await removeZnode(client, path);
      else await untilGone(client, path, { signal });
    }
    return path;
  }

  /** @returns false if there is a znode of that name */
  async #tryCreate(client: Client, mode: NamedMode, data: Uint8Array | null): Promise<boolean> {
    const { acl } = this.#options;
    const { signal } = this.#closing;
    const path = this.#requested;
    const create = (): Promise<string> => {
      signal.throwIfAborted();
      return client.create(path, data, { mode, acl });
    };
    const creating = createBelow(client, path, () => persist(client, create), { acl });
    try {
      await raceAbort(creating, signal);
      return true;
    } catch (error) {
      if (signal.aborted) this.#pending.add(creating.catch(() => undefined).then(() => removeOurs(client, path, mode)));
      if (!isOutcome(error, 'NODE_EXISTS')) throw error;
      return false;
    }
  }

  async #write(client: Client, path: string): Promise<void> {
    try {
      await persist(client, () => client.setData(path, this.#data), this.#closing.signal);
    } catch (error) {
      // When it is created again, it gets the latest data.
      if (!isOutcome(error, 'NO_NODE', 'SESSION_EXPIRED')) throw error;
    }
  }
}

/** A creation whose answer was lost may still be applied. After the answer to a sync it has been applied, or never will be. */
async function removeOurs(client: Client, path: string, mode: NamedMode): Promise<void> {
  await persist(client, () => client.sync(path));
  const stat = await persist(client, () => client.exists(path));
  if (stat !== null && isOurs(client, stat, mode)) await removeZnode(client, path);
}

function isOurs({ sessionId }: Client, { ephemeralOwner }: Stat, mode: NamedMode): boolean {
  if (mode === 'persistent') return isNoSession(ephemeralOwner);
  return sessionId !== null && formatSessionId(ephemeralOwner) === formatSessionId(sessionId);
}
