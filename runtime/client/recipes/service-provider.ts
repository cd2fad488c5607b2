/**
 * ServiceProvider: chooses the next instance of a service (Curator's ServiceProvider with its strategies). It skips
 * disabled instances, and those with too many recent errors as long as there are others.
 *
 * An instance is skipped after `failuresMax` errors within `failureWindowMs`, until that time is over (Curator's
 * DownInstancePolicy).
 */

import type { Observable } from 'rxjs';
import {
  type Choice,
  chooseNext,
  NO_CHOICE,
  type ProviderStrategy,
} from '../../../core/client/recipes/provider-strategy.ts';
import { parseInstance, type ServiceInstance } from '../../../core/client/recipes/service-instance.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { map } from '../../kit/rxjs.ts';
import type { Client } from '../client.ts';
import { ChildrenCache } from './children-cache.ts';

/** How a `ServiceProvider` chooses instances, and when it avoids one that fails. */
export interface ProviderOptions {
  /**
   * `roundRobin` (the default) takes each instance in turn, `random` takes any, and `sticky` keeps the same one until
   * it disappears.
   */
  readonly strategy?: ProviderStrategy | undefined;
  /** Number of errors after which an instance is skipped. Default 2. */
  readonly failuresMax?: number | undefined;
  /** The window in milliseconds in which errors are counted, and for which the instance is skipped. Default 30,000. */
  readonly failureWindowMs?: number | undefined;
}

const FAILURES_MAX = 2;
const FAILURE_WINDOW_MS = 30_000;

/** Chooses among the registered instances of one service. */
export class ServiceProvider {
  readonly #client: Client;
  readonly #cache: ChildrenCache;
  readonly #options: Required<{ [Key in keyof ProviderOptions]: NonNullable<ProviderOptions[Key]> }>;
  /** When each instance failed, on the client's clock; at most `failuresMax` times each. */
  readonly #failures = new Map<string, number[]>();
  #choice: Choice = NO_CHOICE;

  /** Use `ServiceDiscovery.provider`. @throws EnsembleError BAD_ARGUMENTS if a limit is less than 1 */
  constructor(client: Client, path: string, options: ProviderOptions) {
    checkOptionNames('ServiceProvider', options, ['strategy', 'failuresMax', 'failureWindowMs']);
    const { strategy = 'roundRobin', failuresMax = FAILURES_MAX, failureWindowMs = FAILURE_WINDOW_MS } = options;
    if (failuresMax < 1 || failureWindowMs < 1) {
      throw new EnsembleError('BAD_ARGUMENTS', path, 'failuresMax and failureWindowMs must be 1 or more');
    }
    this.#client = client;
    this.#cache = new ChildrenCache(client, path);
    this.#options = { strategy, failuresMax, failureWindowMs };
  }

  /**
   * Resolves once the current instances are known. Idempotent. Throws like `ChildrenCache.start`.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search');
   * await provider.start();
   * provider.instances.length; // → 1
   * await provider.close();
   */
  start(): Promise<void> {
    return this.#cache.start();
  }

  /**
   * All enabled instances, sorted by id, including those with recent errors.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search');
   * await provider.start();
   * provider.instances.map(({ id }) => id); // → ['one']
   * await provider.close();
   */
  get instances(): readonly ServiceInstance[] {
    const found: ServiceInstance[] = [];
    for (const { data } of this.#cache.current.values()) {
      const instance = parseInstance(data?.toString('utf8') ?? '');
      if (instance?.enabled === true) found.push(instance);
    }
    return found.sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /**
   * Emits `instances` now and whenever one is added, removed or changed. Hot; ends like `NodeCache.znode$`.
   * @example
   * import { firstValueFrom } from 'rxjs';
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search');
   * await provider.start();
   * (await firstValueFrom(provider.instances$)).length; // → 1
   * await provider.close();
   */
  get instances$(): Observable<readonly ServiceInstance[]> {
    return this.#cache.events$.pipe(map(() => this.instances));
  }

  /**
   * Picks the next instance using the strategy. Returns null if there are no instances.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search');
   * provider.next(); // → null
   * await provider.start();
   * provider.next().address; // → '10.0.0.5'
   * await provider.close();
   */
  next(): ServiceInstance | null {
    const all = this.instances;
    const sound = all.filter(({ id }) => !this.#isOut(id));
    // If all of them have failed, returning one of them is still better than none.
    const offered = sound.length > 0 ? sound : all;
    const random = this.#client.clock.random();
    const ids = offered.map(({ id }) => id);
    const chosen = offered[chooseNext(this.#options.strategy, ids, { ...this.#choice, random })] ?? null;
    this.#choice = { count: this.#choice.count + 1, lastId: chosen?.id ?? null };
    return chosen;
  }

  /**
   * Reports that a call to this instance has failed.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search');
   * await provider.start();
   * const instance = provider.next();
   * provider.noteError(instance);
   * await provider.close();
   */
  noteError({ id }: Pick<ServiceInstance, 'id'>): void {
    const { failuresMax, failureWindowMs } = this.#options;
    const nowMs = this.#client.clock.nowMs();
    // Removes old failures here, so that the map does not grow with instances that no longer exist.
    for (const [known, times] of this.#failures) {
      if (times.every((time) => nowMs - time >= failureWindowMs)) this.#failures.delete(known);
    }
    this.#failures.set(id, [...(this.#failures.get(id) ?? []), nowMs].slice(-failuresMax));
  }

  /**
   * Removes the watches. Idempotent.
   * @example
   * const discovery = new ServiceDiscovery(client, '/services');
   * await discovery.register({ name: 'search', id: 'one', address: '10.0.0.5', port: 8080 });
   * const provider = discovery.provider('search');
   * await provider.start();
   * await provider.close();
   */
  async close(): Promise<void> {
    await this.#cache.close();
  }

  #isOut(id: string): boolean {
    const { failuresMax, failureWindowMs } = this.#options;
    const nowMs = this.#client.clock.nowMs();
    const recent = (this.#failures.get(id) ?? []).filter((time) => nowMs - time < failureWindowMs);
    return recent.length >= failuresMax;
  }
}
