/**
 * LeaderLatch: elects one leader among all clients that have started a latch at the same path. It leads until it is
 * closed or loses its session; then the next one leads. A latch that loses its leadership joins the end of the line
 * again.
 *
 *     start ─▶ follower ──first in line──▶ leader
 *                 ▲                          │ session in doubt, znode removed: to the line's end
 *                 └──────────────────────────┘
 *     close(), or the end of the session, ends it from anywhere
 *
 * Layout: `<path>/_c_<guid>-latch-<number>`, ephemeral, holding the participant's id, as in Curator. What must hold: R1 to
 * R3 of core/client/recipes/lock-rule.ts.
 */

import type { Observable } from 'rxjs';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { untilAborted } from '../../kit/race-abort.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { isClosing } from '../session/session-states.ts';
import type { Hold, ZnodeHold } from './hold.ts';
import type { LockOptions } from './inter-process-lock.ts';
import { Latest } from './latest.ts';
import type { AclOptions } from './parents.ts';
import { listParticipants, type Participant } from './participants.ts';
import { PendingWork } from './pending-work.ts';
import { waitForTurn } from './place-in-line.ts';
import type { WaitOptions } from './wakeup.ts';

/** The options of a leader latch. */
export interface LeaderLatchOptions extends AclOptions {
  /** Shown to the other participants. Default: empty. */
  readonly id?: string | undefined;
}

/**
 * A participant in a leader election. The leader keeps its role until it closes the latch or loses its session.
 *
 *     const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
 *     latch.start();
 *     const leadership = await latch.untilLeader();
 *     await client.multi([leadership.token.check(), { type: 'setData', path: '/plan', data: 'mine' }]);
 *     await latch.close();
 *
 * Leadership alone does not protect data. Use its token: see `FencingToken`.
 */
export class LeaderLatch {
  readonly path: string;
  readonly id: string;
  readonly #client: Client;
  readonly #acl: LockOptions['acl'];
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  readonly #leadership = new Latest<Hold | null>(null);
  #running: Promise<void> | null = null;

  /** Sends no requests. @param path  the election's znode. It and any missing parents are created as containers. */
  constructor(client: Client, path: string, options: LeaderLatchOptions = {}) {
    checkOptionNames('LeaderLatch', options, ['id', 'acl']);
    const { id = '', acl } = options;
    this.path = path;
    this.id = id;
    this.#client = client;
    this.#acl = acl;
  }

  /**
   * Joins the election. Idempotent.
   * @example
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * await latch.untilLeader();
   * await latch.close();
   */
  start(): void {
    this.#running ??= this.#run();
  }

  /**
   * Whether this participant is the leader right now.
   * @example
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * latch.hasLeadership; // → false
   * await latch.untilLeader();
   * latch.hasLeadership; // → true
   * await latch.close();
   */
  get hasLeadership(): boolean {
    return this.#leadership.value?.isHeld === true;
  }

  /**
   * Emits this participant's hold while it leads, and null otherwise. Hot, and replays the current value. Don't release
   * the hold: close the latch instead. Completes when the latch or its client is closed. Errors with SESSION_EXPIRED if
   * the session is lost, or with a server error such as NO_AUTH.
   * @example
   * const log = [];
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * latch.leadership$.subscribe((leadership) => log.push(leadership === null ? 'follows' : 'leads'));
   * await latch.untilLeader();
   * await latch.close();
   * log; // → ['follows', 'leads', 'follows']
   */
  get leadership$(): Observable<Hold | null> {
    return this.#leadership.asObservable();
  }

  /**
   * Waits until this participant is the leader.
   * @throws EnsembleError SESSION_EXPIRED if the session ends or the latch is closed first; the signal's reason
   * @example
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * const leadership = await latch.untilLeader({ signal: AbortSignal.timeout(60_000) });
   * await client.multi([leadership.token.check(), { type: 'create', path: '/plan' }]);
   * await latch.close();
   */
  async untilLeader(options: WaitOptions = {}): Promise<Hold> {
    checkOptionNames('untilLeader', options, ['signal']);
    const { signal } = options;
    const ended = (): Error => new EnsembleError('SESSION_EXPIRED', this.path, 'the latch was closed');
    return this.#leadership.until((hold) => hold !== null, { signal, ended });
  }

  /**
   * All participants, the leader first.
   * @example
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * await latch.untilLeader();
   * (await latch.participants()).map(({ id, isLeader }) => `${id} ${isLeader}`); // → ['worker-1 true']
   * await latch.close();
   */
  async participants(options: WaitOptions = {}): Promise<readonly Participant[]> {
    checkOptionNames('participants', options, ['signal']);
    return listParticipants(this.#client, this.path, options);
  }

  /**
   * The current leader, or null if there are no participants.
   * @example
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * await latch.untilLeader();
   * (await latch.leader())?.id; // → 'worker-1'
   * await latch.close();
   * await latch.leader(); // → null
   */
  async leader(options: WaitOptions = {}): Promise<Participant | null> {
    checkOptionNames('leader', options, ['signal']);
    const [first = null] = await this.participants(options);
    return first;
  }

  /**
   * Leaves the election, and waits until its znode is gone. Idempotent; never rejects.
   * @example
   * const latch = new LeaderLatch(client, '/election', { id: 'worker-1' });
   * latch.start();
   * const leadership = await latch.untilLeader();
   * await latch.close();
   * leadership.isHeld; // → false
   */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#running;
    this.#leadership.complete();
    await this.#pending.settled();
  }

  async #run(): Promise<void> {
    try {
      while (!this.#closing.signal.aborted) await this.#lead(await this.#untilTurn());
    } catch (error) {
      if (isClosing(this.#client, error)) this.#leadership.complete();
      else if (!this.#closing.signal.aborted) this.#leadership.fail(error);
    }
  }

  #untilTurn(): Promise<ZnodeHold> {
    const line = { parent: this.path, name: 'latch-', data: this.id, acl: this.#acl, pending: this.#pending };
    return waitForTurn(this.#client, line, { signal: this.#closing.signal });
  }

  /** Until it is lost, or the latch is closed. */
  async #lead(hold: ZnodeHold): Promise<void> {
    this.#leadership.set(hold);
    await untilAborted(AbortSignal.any([hold.signal, this.#closing.signal]));
    hold.revoke();
    this.#leadership.set(null);
  }
}
