/**
 * The public methods of coordination, which every kind of runtime has. They only check their arguments: the code behind them loads
 * with the first call (coordinator.ts).
 */

import { copyData } from '../../../../core/events/envelope/data-copy.ts';
import { checkPath, jsonOf, pathOf, type ZnodeDefinition } from '../../../../core/hooks/znode-definition.ts';
import { hasCode, messageOf } from '../../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../../core/kit/option-names.ts';
import type { ZnodeState } from '../../../client/watches/observe.ts';
import { namedLog } from '../../../events/shared/pipeline-log.ts';
import { withSafeSubscribers } from '../../../events/shared/safe-subscribers.ts';
import { pipelineSeams, type Seams, systemTimer } from '../../../events/shared/seams.ts';
import { isReserved } from '../../../events/shared/znodes.ts';
import { createLog } from '../../../kit/logger.ts';
import { observeLater } from '../../../kit/observe-later.ts';
import type { GetZnode } from '../../../kit/plugin-phases.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import { BehaviorSubject, isObservable, map, Observable } from '../../../kit/rxjs.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import { Operations } from '../operations/runtime-operations.ts';
import type { Coordinator, CoordinatorParts, Member } from './coordinator.ts';
import type { HeldLock } from './locks.ts';

/** The options of `lock`. */
export interface LockWaitOptions {
  /** How long to wait for the lock. It does not limit the work. With 0, the lock must be free. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait, and aborts the signal of the work. */
  readonly signal?: AbortSignal | undefined;
}

const TIMEOUT_MAX_MS = 2 ** 31 - 1;

export abstract class CoordinatedOperations extends Operations {
  /** @internal */
  protected abstract coordinator(): Promise<Coordinator>;

  /**
   * @internal Lets an app refuse a call that its start is waiting for.
   * @param _early  makes the call on a runtime that has only its ensemble yet
   * @param _read  makes it on a thread that can only read znodes yet
   */
  protected guardCall<Result>(
    call: () => Promise<Result>,
    _early?: (runtime: CoordinatedOperations) => Promise<Result>,
    _read?: (get: GetZnode) => Promise<Result>,
  ): Promise<Result> {
    return call();
  }

  /**
   * @internal Lets an app decide which evaluation of its module takes part in an election or a group.
   * @param idle  is emitted at once, and again if a reload ends the subscription
   */
  protected owning<Item>(_name: string, source: Observable<Item>, idle?: Item): Observable<Item> {
    return new Observable((subscriber) => {
      if (idle !== undefined) subscriber.next(idle);
      if (!subscriber.closed) source.subscribe(subscriber);
    });
  }

  /** @internal Lets a plugin's app decide when a watch begins and ends. */
  protected watching<Item>(path: string, values: Observable<Item>): Observable<Item> {
    return withSafeSubscribers(values, { ...this.seams, subject: `a subscription to the watch of ${path}` });
  }

  /** @internal */
  protected get seams(): Required<Seams> {
    const seams = pipelineSeams(this.hostLog ?? createLog('runtime'));
    return { ...seams, log: namedLog(seams.log, 'coordination'), startTimer: systemTimer };
  }

  /**
   * Emits a znode's current value, then its changes. Rapid changes may be skipped, but the last one always arrives. An invalid value
   * is logged, shown in `status`, and skipped. It continues through takeovers, restarts and lost sessions, and completes at a stop. A
   * subscriber that throws is logged, and gets the later values. With a path, it emits the znode's data and Stat.
   *
   * If a function in your `pipe` throws and you have no error callback, it subscribes again each second.
   *
   * @example
   * const seen = [];
   * topology.watch('/flags/banner').subscribe(({ data }) => seen.push(data?.toString()));
   * await topology.set('/flags/banner', 'sale');
   * seen; // → [undefined, 'sale']
   */
  watch<Value>(znode: ZnodeDefinition<unknown, Value>): Observable<Value>;
  watch(path: string): Observable<ZnodeState>;
  watch(znode: string | ZnodeDefinition): Observable<unknown> {
    const path = typeof znode === 'string' ? znode : pathOf(znode);
    const values = typeof znode === 'string' ? this.watchPath(path) : this.#deferred((one) => one.znodes.watch(znode));
    return this.watching(path, values);
  }

  /**
   * Resolves with a znode's value. It reflects every `set` that has resolved, in any process. For an invalid value, it resolves with
   * the last good one, or the default. With a path, it resolves with the znode's string, or null if the znode is missing.
   *
   * @example
   * await topology.get('/flags/banner'); // → null
   * await topology.set('/flags/banner', 'sale');
   * await topology.get('/flags/banner'); // → 'sale'
   */
  get<Value>(znode: ZnodeDefinition<unknown, Value>): Promise<Value>;
  get(path: string): Promise<string | null>;
  async get(znode: string | ZnodeDefinition): Promise<unknown> {
    return await this.#withZnodes(
      (znodes) => znodes.get(znode),
      (get) => get(znode),
    );
  }

  /**
   * Validates a value and stores it. It creates the znode and its parents if necessary. A function gets the current value and
   * returns the new one, and is called again if another writer was faster. With a path, the values are strings.
   * @returns the value as readers get it
   * @throws TypeError for an invalid value, or for a function while the stored value is invalid; RangeError for a reserved path
   *
   * @example
   * await topology.set('/visits', '1');
   * await topology.set('/visits', (count) => String(Number(count) + 1)); // → '2'
   */
  set(path: string, value: string | ((current: string | null) => string | Promise<string>)): Promise<string>;
  // The compiler reports a mistake against the last signature. This one takes a path too, so the error is always about the value.
  set<Input = string, Value = string | null>(
    znode: ZnodeDefinition<Input, Value> | string,
    value: NoInfer<Input | ((current: Value) => Input | Promise<Input>)>,
  ): Promise<Value>;
  async set(znode: string | ZnodeDefinition, value: unknown): Promise<unknown> {
    checkOwnPath(pathOf(znode));
    const copy = typeof znode === 'string' ? value : copyData(value);
    return await this.#withZnodes((znodes) => znodes.set(znode, copy));
  }

  /**
   * Waits for a lock, runs `work`, and releases the lock. One call holds it at a time, in this process and in all others, so it is not
   * re-entrant. It is Curator's `InterProcessMutex`, so other ZooKeeper clients can share it.
   * @returns what `work` returned
   * @throws a TimeoutError after `timeoutMs`; HoldLostError if the lock was in doubt before `work` ended; what `work` throws
   *
   * @example
   * await topology.lock('/locks/report', async ({ signal }) => signal.aborted); // → false
   */
  async lock<Result>(
    path: string,
    work: (lock: HeldLock) => Result | Promise<Result>,
    options: LockWaitOptions = {},
  ): Promise<Result> {
    checkOptionNames('lock', options, ['timeoutMs', 'signal']);
    const { timeoutMs, signal } = options;
    checkOwnPath(path);
    if (typeof work !== 'function') throw new TypeError(`lock ${path}: expected a function as its work`);
    if (timeoutMs !== undefined && !(typeof timeoutMs === 'number' && timeoutMs >= 0 && timeoutMs <= TIMEOUT_MAX_MS))
      throw new RangeError(`lock ${path}: expected a timeoutMs from 0 to ${TIMEOUT_MAX_MS}, found ${timeoutMs}`);
    const timeout = new DOMException(`lock ${path} was not free within ${timeoutMs} ms`, 'TimeoutError');
    return await withAnySignal([signal], async (waiting, abort) => {
      // The time counts while the app starts.
      const stopTimer = timeoutMs ? this.seams.startTimer(timeoutMs, () => abort(timeout)) : () => {};
      try {
        const { locks } = await this.guardCall(() => raceAbort(this.coordinator(), waiting));
        return await locks.run(path, work, { waiting, signal, ifTaken: timeoutMs === 0 ? timeout : undefined });
      } finally {
        stopTimer();
      }
    });
  }

  /**
   * Enters an election. Emits false, then true while this subscription leads, and false again if that is in doubt. It then enters
   * again. Unsubscribing leaves the election. A stop leaves it at once, and completes the observable. It is Curator's `LeaderLatch`.
   *
   * @example
   * const seen = [];
   * topology.leader('/leaders/poller').subscribe((isLeader) => seen.push(isLeader));
   * await topology.advance(0);
   * seen; // → [false, true]
   */
  leader(path: string): Observable<boolean> {
    checkOwnPath(path);
    const name = `election ${path}`;
    const changes = this.#untilStop(name, (one) => one.leader(path));
    return this.owning(name, changes, false);
  }

  /**
   * Emits the live members of a group, sorted by id, and then each change. With `as`, the subscriber is a member with that JSON as
   * its data, until it unsubscribes or the app stops. It joins again after a lost session. It suits up to a few hundred members.
   *
   * If `as` is an observable, the member joins with its first value, and each later one replaces its data. If that observable fails, the
   * member leaves, and the subscriber gets the error.
   *
   * @example
   * let urls;
   * topology.members('/members/web', { as: { url: 'http://a' } }).subscribe((all) => (urls = all.map(({ data }) => data.url)));
   * await topology.advance(0);
   * urls; // → ['http://a']
   */
  members<Data = unknown>(
    path: string,
    options: { readonly as?: Data | Observable<Data> } = {},
  ): Observable<readonly Member<Data>[]> {
    checkOptionNames('members', options, ['as']);
    const { as } = options;
    checkOwnPath(path);
    const data = as === undefined ? null : memberData(as, `the member of ${path}`);
    const name = `group ${path}`;
    // The members of a group agree on their data.
    const lists = this.#untilStop(name, (one) => one.members(path, data)) as Observable<readonly Member<Data>[]>;
    return data === null ? lists : this.owning(name, lists);
  }

  /** @internal */
  protected watchPath(path: string): Observable<ZnodeState> {
    checkPath(path);
    return this.#deferred((one) => one.znodes.states(path));
  }

  #withZnodes(
    act: (znodes: Coordinator['znodes']) => Promise<unknown>,
    read?: (get: GetZnode) => Promise<unknown>,
  ): Promise<unknown> {
    const on = async (runtime: CoordinatedOperations) => await act((await runtime.coordinator()).znodes);
    return this.guardCall(() => on(this), on, read);
  }

  #deferred<Item>(create: (coordinator: Coordinator) => Observable<Item>): Observable<Item> {
    return observeLater(() => this.coordinator(), create);
  }

  /** Completes if the app does not run, as it does at a stop. An error would fail a framework's build, and `retry` would never end. */
  #untilStop<Item>(subject: string, create: (coordinator: Coordinator) => Observable<Item>): Observable<Item> {
    return new Observable((subscriber) => {
      const error = (cause: unknown): void => {
        if (!hasCode(cause, 'CLOSED')) return subscriber.error(cause);
        this.seams.log.warn(`this process takes no part in ${subject}: ${messageOf(cause)}`);
        subscriber.complete();
      };
      const next = (item: Item): void => subscriber.next(item);
      return this.#deferred(create).subscribe({ next, error, complete: () => subscriber.complete() });
    });
  }
}

/** @throws TypeError for a plain value that is not JSON */
function memberData(as: unknown, subject: string): Observable<string> {
  return isObservable(as) ? as.pipe(map((value) => jsonOf(value, subject))) : new BehaviorSubject(jsonOf(as, subject));
}

/** A runtime's coordinator. Until its first use, it costs nothing, and a stop has nothing to wait for. */
export class LazyCoordinator {
  readonly #parts: () => CoordinatorParts;
  #loading: Promise<Coordinator> | null = null;
  #loaded: Coordinator | null = null;

  constructor(parts: () => CoordinatorParts) {
    this.#parts = parts;
  }

  get isUsed(): boolean {
    return this.#loading !== null;
  }

  get waitsForLock(): boolean {
    return (this.#loaded?.locks.waiting ?? 0) > 0;
  }

  load(): Promise<Coordinator> {
    this.#loading ??= import('./coordinator.ts').then(({ Coordinator }) => {
      this.#loaded = new Coordinator(this.#parts());
      return this.#loaded;
    });
    return this.#loading;
  }

  /** See `Coordinator.resign`. */
  resign(): void {
    void this.#loading?.then((one) => one.resign());
  }

  /** See `Coordinator.interrupt`. */
  async interrupt(): Promise<boolean> {
    return (await this.#loading?.then((one) => one.interrupt())) ?? true;
  }

  /** See `Coordinator.endSessions`. */
  async endSessions(): Promise<boolean> {
    return (await this.#loading?.then((one) => one.endSessions())) ?? true;
  }
}

function checkOwnPath(path: string): void {
  if (isReserved(checkPath(path))) throw new RangeError(`znode ${path} is reserved: choose a path of your own`);
}
