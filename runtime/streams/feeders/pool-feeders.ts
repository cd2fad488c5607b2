/**
 * The feeders that other pools of the app run. This process lacks their configuration, so their processes describe them.
 *
 * A pool without a process cannot. So a merge keeps the outputs of such readers in its checkpoint, and the catalog has their topics.
 */

import { type SeenOutput, seenTopicsOf } from '../../../core/events/groups/merge-position.ts';
import type { CatalogEntry } from '../../../core/events/plan/catalog.ts';
import type { PoolFeeder } from '../../../core/events/plan/upstream.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import type { PoolFeederAccess } from './host.ts';

/** Asking takes writes, and the answer changes only with a deploy, or with a handler's first event for a topic. */
const KEEP_MS = 5000;
/** While a pool has not described itself, its readers wait. */
const UNKNOWN_KEEP_MS = 1000;

export class PoolFeeders {
  readonly access: PoolFeederAccess;
  /** Live pipelines that no process has described yet. They may feed any topic. */
  unknown: readonly string[] = [];
  /** It changes with each new answer. */
  version = 0;
  readonly #clock: Clock;
  #described: readonly string[] = [];
  #live: readonly PoolFeeder[] = [];
  #entries: readonly CatalogEntry[] = [];
  #freshUntilMs = -Infinity;
  #asking: Promise<void> | null = null;

  constructor(access: PoolFeederAccess, clock: Clock) {
    this.access = access;
    this.#clock = clock;
  }

  get isOutdated(): boolean {
    return this.#clock.elapsedMs() >= this.#freshUntilMs;
  }

  get isAsking(): boolean {
    return this.#asking !== null;
  }

  /** @param own  the names of this process's pipelines */
  async refresh(own: readonly string[]): Promise<void> {
    if (!this.isOutdated) return;
    this.#asking ??= this.#ask(own).finally(() => (this.#asking = null));
    await this.#asking;
  }

  /** It may include pipelines that this process runs too. */
  all(seen: readonly SeenOutput[]): readonly PoolFeeder[] {
    const generators = this.#live.filter(({ kind }) => kind !== 'reader');
    const byPipeline = new Map(generators.map((feeder) => [feeder.pipeline.storedName, feeder]));
    const readers = this.#entries.filter(({ place }) => place !== null).map((entry) => this.#readerOf(entry, seen));
    return [...byPipeline.values(), ...readers];
  }

  #readerOf({ name, storedName, topic }: CatalogEntry, seen: readonly SeenOutput[]): PoolFeeder {
    const live = this.#live.filter(({ kind, pipeline }) => kind === 'reader' && pipeline.storedName === storedName);
    const writes = [...live.flatMap((one) => one.writes), ...seenTopicsOf(storedName, seen)];
    // During a deploy, its processes may have different steps.
    const isAgreed = new Set(live.map(({ types }) => JSON.stringify(types))).size === 1;
    const pipeline = live[0]?.pipeline ?? { name, storedName, topic };
    return { pipeline, kind: 'reader', reads: [topic], writes, types: isAgreed ? live[0]?.types : undefined };
  }

  async #ask(own: readonly string[]): Promise<void> {
    const [live, entries] = await Promise.all([this.access.liveFeeders(own), this.access.entries()]);
    // A pool that is too busy to reply still feeds its topics.
    const kept = this.#described.filter((name) => live.silent.includes(name));
    this.#live = [...this.#live.filter(({ pipeline }) => kept.includes(pipeline.name)), ...live.feeders];
    this.#described = [...kept, ...live.described];
    this.unknown = live.silent.filter((name) => !kept.includes(name));
    this.#entries = entries;
    this.version += 1;
    this.#freshUntilMs = this.#clock.elapsedMs() + (this.unknown.length > 0 ? UNKNOWN_KEEP_MS : KEEP_MS);
  }
}
