/**
 * An observer of the ensemble in the calling thread: a replica without a port, a disk or a vote. It receives all commits
 * over the bus, so this thread can read its tree directly. It joins and leaves at run time.
 *
 * If this thread is blocked for a while, the leader drops the observer. That affects nobody else, because it holds no
 * sessions and is in no quorum. Afterwards it fetches what it missed. A lost link is replaced as long as its replica
 * lives. If the observer fails, `tree` stays null, and all reads go over the bus.
 */

import type { MessagePort } from 'node:worker_threads';
import type { HashAlgorithm } from '../../../core/ensemble/auth/hash.ts';
import type { DataTree } from '../../../core/ensemble/tree/data-tree.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import type { DynamicObserver } from '../../ensemble/replica/dynamic-observers.ts';
import { ReplicaHost } from '../../ensemble/replica/replica-host.ts';
import { ReplicaMeters } from '../../ensemble/replica/replica-meters.ts';
import { replicaOptions, treeOptions } from '../../ensemble/replica/replica-options.ts';
import type { Supervisor } from '../../ensemble/replica/supervisor.ts';
import { openMemoryStorage } from '../../ensemble/storage/memory-storage.ts';
import { openPortLink } from '../../kit/bus/port-link.ts';
import { describeError, type Log } from '../../kit/logger.ts';

/** A replica that refuses links one after the other is not asked without a pause. */
const RELINK_MS = 50;

interface Waiter {
  readonly zxid: number;
  readonly proceed: () => void;
}

export class LocalObserver {
  readonly #host: ReplicaHost;
  readonly #membership: DynamicObserver;
  readonly #ports = new Map<PeerId, MessagePort>();
  readonly #relinking = new Set<NodeJS.Timeout>();
  /** Callers that wait until the tree shows a zxid, in the order of their calls. */
  #waiters: Waiter[] = [];
  #wasActive = false;
  #onPort: (peer: PeerId, port: MessagePort) => void;
  /** Callers that wait for a tree. */
  readonly #awaiting: (() => void)[] = [];
  #isOver = false;

  constructor(supervisor: Supervisor, log: Log) {
    const early: (readonly [PeerId, MessagePort])[] = [];
    this.#onPort = (peer, port) => early.push([peer, port]);
    this.#membership = supervisor.observers.join((peer, port) => this.#onPort(peer, port));
    const { identity } = this.#membership;
    this.#host = new ReplicaHost({
      replica: replicaOptions(identity),
      log,
      meters: new ReplicaMeters(),
      answerWord: null,
      openStorage: (listener) => {
        const storage = openMemoryStorage({ listener, tree: treeOptions(identity.settings), start: 'first' });
        return { storage, recovered: storage.recover() };
      },
      onRole: ({ active }) => this.#onRole(active),
      onTurnEnd: () => this.#proceed(),
      onFatal: (error) => {
        log(
          'error',
          `the observer of the calling thread stops, its clients read over the bus: ${describeError(error)}`,
        );
        this.#end();
      },
    });
    this.#onPort = (peer, port) => this.#addPeer(peer, port);
    for (const [peer, port] of early) this.#addPeer(peer, port);
  }

  /**
   * The committed tree, as far as it has arrived. Null before the first sync completes, and after the observer ends.
   */
  get tree(): DataTree | null {
    return this.#wasActive && !this.#isOver ? this.#host.replica.tree : null;
  }

  /** Whether it is currently following a leader. */
  get isActive(): boolean {
    return !this.#isOver && this.#host.replica.role.active;
  }

  /** The algorithm that the servers use for digest ids, or null if they don't accept digests. */
  get digestAlgorithm(): HashAlgorithm | null {
    return this.#membership.identity.settings.auth.digestAlgorithm;
  }

  /** Whether the servers skip ACL checks. */
  get skipsAcl(): boolean {
    return this.#membership.identity.settings.skipAcl;
  }

  /** Resolves once there is a tree to read. */
  ready(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#wasActive || this.#isOver) resolve();
      else this.#awaiting.push(resolve);
    });
  }

  /** Whether local reads reflect this zxid. Always true after the end, when nothing is read locally. */
  hasShown(zxid: number): boolean {
    return this.#isOver || (this.tree?.lastProcessedZxid ?? -1) >= zxid;
  }

  /** Calls `proceed` once `hasShown` is true, but never synchronously. */
  whenShown(zxid: number, proceed: () => void): void {
    this.#waiters.push({ zxid, proceed });
  }

  /** Leaves the ensemble. Idempotent. */
  async close(): Promise<void> {
    if (this.#isOver) return;
    this.#end();
    await this.#host.close();
  }

  // Whichever side ends the link, its port emits `close`.
  #addPeer(peer: PeerId, port: MessagePort): void {
    this.#ports.set(peer, port);
    port.once('close', () => this.#onPortClosed(peer, port));
    this.#host.addPeer(peer, openPortLink(port));
  }

  #onPortClosed(peer: PeerId, port: MessagePort): void {
    if (this.#isOver || this.#ports.get(peer) !== port) return;
    this.#ports.delete(peer);
    const timer = setTimeout(() => {
      this.#relinking.delete(timer);
      // A replica without a thread brings a new link when it starts again.
      if (!this.#isOver && !this.#ports.has(peer)) this.#membership.relink(peer);
    }, RELINK_MS);
    this.#relinking.add(timer);
  }

  #onRole(isActive: boolean): void {
    if (!isActive || this.#wasActive) return;
    this.#wasActive = true;
    for (const resolve of this.#awaiting.splice(0)) resolve();
  }

  #proceed(): void {
    if (this.#waiters.length === 0) return;
    const due = this.#waiters.filter(({ zxid }) => this.hasShown(zxid));
    if (due.length === 0) return;
    this.#waiters = this.#waiters.filter((waiter) => !due.includes(waiter));
    for (const { proceed } of due) proceed();
  }

  #end(): void {
    this.#isOver = true;
    this.#membership.leave();
    for (const timer of this.#relinking) clearTimeout(timer);
    for (const resolve of this.#awaiting.splice(0)) resolve();
    this.#proceed();
  }
}
