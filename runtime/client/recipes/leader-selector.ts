/**
 * LeaderSelector: all clients that have started one at the same path lead in turn, one at a time. Each leads until its
 * work has ended, whereas a latch (leader-latch.ts) leads until it is closed.
 *
 * Layout: the line of a mutex at the path, as Curator has it. What must hold: R1 to R3 of core/client/recipes/lock-rule.ts.
 */

import { AsyncLocalStorage } from 'node:async_hooks';
import { EnsembleError, isOutcome } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { sharedAbort } from '../../kit/shared-abort.ts';
import type { Client } from '../client.ts';
import { isClosing } from '../session/session-states.ts';
import type { Hold } from './hold.ts';
import type { AclOptions } from './parents.ts';
import { listParticipants, type Participant } from './participants.ts';
import { PendingWork } from './pending-work.ts';
import { waitForTurn } from './place-in-line.ts';
import { type WaitOptions, Wakeup } from './wakeup.ts';

/** The options of a leader selector. */
export interface LeaderSelectorOptions extends AclOptions {
  /** Shown to the other participants. Default: empty. */
  readonly id?: string | undefined;
  /** Rejoin the election after each turn. Default false: call `requeue` to rejoin. */
  readonly autoRequeue?: boolean | undefined;
  /**
   * Called with errors from the work, and with the error that ends the selector, such as SESSION_EXPIRED or NO_AUTH. By
   * default they become unhandled errors, so that they don't go unnoticed.
   */
  readonly onError?: ((error: unknown) => void) | undefined;
}

/**
 * The work that a leader does. Leadership ends when the promise settles.
 * @param leadership  has the token for fenced writes. The selector releases it afterwards.
 * @param signal  tells you to stop. It aborts when leadership is lost, on `interruptLeadership`, and on close.
 */
export type LeaderWork = (leadership: Hold, signal: AbortSignal) => Promise<void> | void;

/**
 * A participant in an election whose members take turns. Each one leads until its work finishes.
 *
 *     const selector = new LeaderSelector(client, '/rounds', async (leadership, signal) => {
 *       await compact(signal);
 *     }, { id: 'worker-1', autoRequeue: true });
 *     selector.start();
 *     await selector.close();
 */
export class LeaderSelector {
  readonly path: string;
  readonly id: string;
  readonly #client: Client;
  readonly #work: LeaderWork;
  readonly #options: LeaderSelectorOptions;
  readonly #pending = new PendingWork();
  readonly #closing = sharedAbort();
  readonly #queued = new Wakeup();
  /** The leadership under which this flow of the program began. */
  readonly #inside = new AsyncLocalStorage<Hold>();
  #leadership: Hold | null = null;
  #interrupting = sharedAbort();
  #isQueued = false;
  #running: Promise<void> | null = null;

  /** Sends no requests. */
  constructor(client: Client, path: string, work: LeaderWork, options: LeaderSelectorOptions = {}) {
    checkOptionNames('LeaderSelector', options, ['acl', 'id', 'autoRequeue', 'onError']);
    this.path = path;
    this.id = options.id ?? '';
    this.#client = client;
    this.#work = work;
    this.#options = options;
  }

  /**
   * Joins the election. Idempotent.
   * @example
   * import { once } from 'node:events';
   * const selector = new LeaderSelector(client, '/rounds', (_, signal) => once(signal, 'abort'), { id: 'worker-1' });
   * selector.start();
   * await selector.close();
   */
  start(): void {
    if (this.#running !== null) return;
    this.requeue();
    this.#running = this.#run();
  }

  /**
   * Rejoins the election after the current turn. @returns false if that was already requested
   * @example
   * import { once } from 'node:events';
   * const selector = new LeaderSelector(client, '/rounds', (_, signal) => once(signal, 'abort'), { id: 'worker-1' });
   * selector.start();
   * selector.requeue(); // → false
   * await selector.close();
   */
  requeue(): boolean {
    if (this.#isQueued) return false;
    this.#isQueued = true;
    this.#queued.ring();
    return true;
  }

  /**
   * Whether this participant is the leader right now.
   * @example
   * import { once } from 'node:events';
   * const selector = new LeaderSelector(client, '/rounds', (_, signal) => once(signal, 'abort'), { id: 'worker-1' });
   * selector.start();
   * selector.hasLeadership; // → false
   * await selector.close();
   */
  get hasLeadership(): boolean {
    return this.#leadership?.isHeld === true;
  }

  /**
   * Aborts the signal of the running work, if any.
   * @example
   * import { once } from 'node:events';
   * const selector = new LeaderSelector(client, '/rounds', (_, signal) => once(signal, 'abort'), { id: 'worker-1' });
   * selector.start();
   * selector.interruptLeadership();
   * await selector.close();
   */
  interruptLeadership(): void {
    this.#interrupting.abort();
  }

  /**
   * All participants, the leader first.
   * @example
   * import { once } from 'node:events';
   * const selector = new LeaderSelector(client, '/rounds', (_, signal) => once(signal, 'abort'), { id: 'worker-1' });
   * selector.start();
   * await selector.participants();
   * await selector.close();
   * await selector.participants(); // → []
   */
  async participants(options: WaitOptions = {}): Promise<readonly Participant[]> {
    checkOptionNames('participants', options, ['signal']);
    return listParticipants(this.#client, this.path, options);
  }

  /**
   * Interrupts the work and waits for it to finish, then leaves the election and waits until its znode is gone. The
   * work can call this as its last step, in which case it does not wait for the work. Idempotent, and never rejects.
   * @example
   * import { once } from 'node:events';
   * const selector = new LeaderSelector(client, '/rounds', (_, signal) => once(signal, 'abort'), { id: 'worker-1' });
   * selector.start();
   * await selector.close();
   * await selector.participants(); // → []
   */
  async close(): Promise<void> {
    this.#closing.abort();
    // The work would wait for its own end.
    if (this.#leadership !== null && this.#inside.getStore() === this.#leadership) return;
    await this.#running;
    await this.#pending.settled();
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;
    try {
      while (!signal.aborted) {
        if (!this.#isQueued) await this.#queued.wait(signal);
        else await this.#turn();
      }
    } catch (error) {
      if (!signal.aborted) this.#tell(error);
    }
  }

  async #turn(): Promise<void> {
    const { signal } = this.#closing;
    const line = {
      parent: this.path,
      name: 'lock-',
      data: this.id,
      acl: this.#options.acl,
      pending: this.#pending,
    };
    const leadership = await waitForTurn(this.#client, line, { signal });
    this.#isQueued = this.#options.autoRequeue === true;
    this.#leadership = leadership;
    this.#interrupting = sharedAbort();
    try {
      const until = AbortSignal.any([leadership.signal, this.#interrupting.signal, signal]);
      await this.#inside.run(leadership, () => this.#work(leadership, until));
    } catch (error) {
      if (!isAbort(error, leadership.signal, this.#interrupting.signal, signal)) this.#tell(error);
    } finally {
      this.#leadership = null;
      await leadership.release().catch((error: unknown) => this.#tell(error));
    }
    if (this.#client.state === 'lost') throw new EnsembleError('SESSION_EXPIRED', this.path);
  }

  #tell(error: unknown): void {
    if (isClosing(this.#client, error)) return;
    const { onError } = this.#options;
    if (onError !== undefined) onError(error);
    else
      queueMicrotask(() => {
        throw error;
      });
  }
}

/** Work that stops because of its signal may throw the signal's reason, or what its calls threw after the session ended. */
function isAbort(error: unknown, ...signals: readonly AbortSignal[]): boolean {
  const aborted = signals.filter((signal) => signal.aborted);
  return aborted.some(({ reason }) => reason === error) || (aborted.length > 0 && isOutcome(error, 'SESSION_EXPIRED'));
}
