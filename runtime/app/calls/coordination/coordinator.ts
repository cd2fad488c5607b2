/**
 * One runtime's use of coordination: its znodes, locks, elections and groups, and their end.
 *
 * A stop has two steps. `interrupt` comes first, while all calls still work. Handlers that the stop waits for may then still take
 * locks. `endSessions` interrupts those too, and comes right before the ensemble becomes unreachable.
 */

import { randomUUID } from 'node:crypto';
import type { Subscriber } from 'rxjs';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import type { ObservableClient } from '../../../client/observable-client.ts';
import type { ClientOptions } from '../../../client/options.ts';
import type { GroupMembers } from '../../../client/recipes/group-member.ts';
import { untilAborted } from '../../../kit/race-abort.ts';
import { isRetryable, retry } from '../../../kit/retry.ts';
import { BehaviorSubject, Observable } from '../../../kit/rxjs.ts';
import { sharedAbort, withAnySignal } from '../../../kit/shared-abort.ts';
import { RuntimeConnectionError } from '../link/http-link.ts';
import { AppZnodes, type ZnodeCalls } from './app-znodes.ts';
import { Locks } from './locks.ts';
import type { Group, Recipes } from './recipes.ts';

/** A live member of a group, as `members` emits it. */
export interface Member<Data = unknown> {
  /** Unique for its subscription. */
  readonly id: string;
  /**
   * The value that the member passed as `as`, or its latest one. If another ZooKeeper client has stored data that is not JSON, this is that data as a
   * string.
   */
  readonly data: Data;
}

/** A lock belongs to no pipeline, so its work gets the longest `stopTimeoutMs` of all, or that setting's default. */
export type ConfiguredPipelines = readonly { readonly handling: { readonly stopTimeoutMs: number } }[];

const STOP_TIMEOUT_MS = 10_000;

export interface CoordinatorParts extends ZnodeCalls {
  /** Called for the first lock, election, group or client, and again after `endSessions`. */
  openRecipes(): Promise<Recipes>;
  pipelines(): ConfiguredPipelines;
}

export class Coordinator {
  readonly znodes: AppZnodes;
  readonly locks: Locks;
  readonly #parts: CoordinatorParts;
  #recipes: Promise<Recipes> | null = null;
  /** They end the locks, and the elections and groups. Each is replaced when it aborts. */
  #stopping = sharedAbort();
  #resigning = sharedAbort();

  constructor(parts: CoordinatorParts) {
    this.#parts = parts;
    this.znodes = new AppZnodes(parts);
    this.locks = new Locks({ recipes: () => this.#open(), stopping: () => this.#stopping.signal, seams: parts.seams });
  }

  /** Emits each change, beginning with `true`. */
  leader(path: string): Observable<boolean> {
    return this.#lasting(`election ${path}`, async (recipes, subscriber, signal) => {
      while (!signal.aborted) {
        const hold = await recipes.waitForTurn({ path, name: 'latch-' }, signal);
        await withAnySignal([hold.signal, signal], async (leading) => {
          if (leading.aborted) return;
          // This must be synchronous: the subscriber must have stopped before anybody else can lead.
          leading.addEventListener('abort', () => subscriber.next(false));
          const ended = untilAborted(leading);
          subscriber.next(true);
          await ended;
        });
        if (hold.signal.aborted && !signal.aborted)
          this.#parts.seams.log.warn(`no longer the leader of ${path}: ${messageOf(hold.signal.reason)}`);
        // If the release fails, the znode stays until its session ends.
        hold.release().catch(() => {});
      }
    });
  }

  /** @param data$  JSON, or null for a subscriber that is no member. It joins with the first value, and keeps the last */
  members(path: string, data$: Observable<string> | null): Observable<readonly Member[]> {
    if (data$ === null) return this.#lists(path, null);
    return new Observable((subscriber) => {
      let latest$: BehaviorSubject<string> | null = null;
      const next = (data: string): void => {
        if (latest$ !== null) return latest$.next(data);
        latest$ = new BehaviorSubject(data);
        this.#lists(path, { id: randomUUID(), data$: latest$ }).subscribe(subscriber);
      };
      const complete = (): void => {
        if (latest$ === null)
          subscriber.error(new TypeError(`the member of ${path} has no data: \`as\` has completed without a value`));
      };
      return data$.subscribe({ next, complete, error: (error: unknown) => subscriber.error(error) });
    });
  }

  #lists(path: string, own: Group['own']): Observable<readonly Member[]> {
    return new Observable((outer) => {
      let last: string | null = null;
      const onMembers = (found: GroupMembers): void => {
        // A member's first list includes it.
        if (last === null && own !== null && !found.has(own.id)) return;
        const members = Array.from(found, ([id, bytes]) => ({ id, data: dataOf(bytes) }));
        const text = JSON.stringify(members);
        const isNew = text !== last;
        last = text;
        if (isNew) outer.next(members);
      };
      return this.#lasting<never>(`group ${path}`, (recipes, _, signal) =>
        recipes.followGroup({ path, own, onMembers }, signal),
      ).subscribe(outer);
    });
  }

  async client(options: ClientOptions): Promise<ObservableClient> {
    return await (await this.#open()).client(options);
  }

  /** Leaves all elections and groups, and completes their observables. */
  resign(): void {
    const resigning = this.#resigning;
    this.#resigning = sharedAbort();
    resigning.abort();
  }

  /** Resigns, and ends all locks. @returns false if a lock's work did not end within `stopTimeoutMs` */
  async interrupt(): Promise<boolean> {
    this.resign();
    const stopping = this.#stopping;
    this.#stopping = sharedAbort();
    // With `unavailable`, a handler that fails with it uses no attempt.
    stopping.abort(Object.assign(new RuntimeConnectionError('CLOSED', 'the app is stopping'), { unavailable: true }));
    const timeouts = this.#parts.pipelines().map(({ handling }) => handling.stopTimeoutMs);
    return await this.locks.end(timeouts.length === 0 ? STOP_TIMEOUT_MS : Math.max(...timeouts));
  }

  /** Like `interrupt`, and closes all clients. */
  async endSessions(): Promise<boolean> {
    const isInTime = await this.interrupt();
    const recipes = this.#recipes;
    this.#recipes = null;
    await (await recipes)?.close();
    return isInTime;
  }

  #open(): Promise<Recipes> {
    this.#recipes ??= this.#parts.openRecipes();
    return this.#recipes;
  }

  /** Runs `act` again after each outage and lost session, until the subscriber leaves or the app stops. */
  #lasting<Item>(
    subject: string,
    act: (recipes: Recipes, subscriber: Subscriber<Item>, signal: AbortSignal) => Promise<void>,
  ): Observable<Item> {
    const { seams } = this.#parts;
    return new Observable((subscriber) => {
      let logged: string | null = null;
      const onFailure = (error: unknown): void => {
        const cause = messageOf(error);
        if (cause !== logged || hasCode(error, 'SESSION_EXPIRED'))
          seams.log.warn(`${subject} is interrupted, and continues as soon as it can: ${cause}`);
        logged = cause;
      };
      void withAnySignal([this.#resigning.signal], async (signal, abort) => {
        subscriber.add(() => abort(null));
        try {
          const attempt = async (): Promise<void> => await act(await this.#open(), subscriber, signal);
          await retry(attempt, { time: seams, signal, passes, onFailure });
        } catch (error) {
          if (!signal.aborted) subscriber.error(error);
        }
        subscriber.complete();
      });
    });
  }
}

function passes(error: unknown): boolean {
  return isRetryable(error) || hasCode(error, 'UNREACHABLE') || hasCode(error, 'CONNECTION_LOST');
}

function dataOf(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString());
  } catch {
    return bytes.toString();
  }
}
