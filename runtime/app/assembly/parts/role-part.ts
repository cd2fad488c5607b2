/** Decides whether a runtime runs the configured pipelines, or leaves them to another process, as a stand-in does (stand-in.ts). */

import { inputsOf, isReader } from '../../../../core/events/plan/config-shape.ts';
import { streamsMerging } from '../../../../core/events/plan/outline.ts';
import type { DefinitionsOf, ReadersOf } from '../../../events/topics.ts';
import type { Config } from '../../../pipelines/base/config/pipeline-config.ts';
import { checkpointPath } from '../../../pipelines/event-path/source/checkpoint.ts';
import type { Pipelines } from '../../../pipelines/pipelines.ts';
import type { LoadedConfig } from '../../config/load.ts';
import type { EnsemblePart } from './ensemble-part.ts';
import type { Part, PartContext, PartStart, StartContext } from './part.ts';
import { type ClaimResponse, hasStoredPipelines, standInConfig } from './stand-in.ts';

export class RolePart implements Part {
  runsPipelines = false;
  /** Whether it is a stand-in, and pipelines have run here before. */
  hasWorkersData = false;
  readonly #context: PartContext;
  readonly #ensemble: EnsemblePart;
  readonly #onClaim: StartContext['onClaim'];
  #config: Config | null = null;
  /** Configured, but left to another process. */
  #otherPipelines: Config['pipelines'] = [];

  constructor(context: PartContext, ensemble: EnsemblePart, onClaim: StartContext['onClaim']) {
    this.#context = context;
    this.#ensemble = ensemble;
    this.#onClaim = onClaim;
  }

  async start({ loaded, options }: PartStart): Promise<void> {
    const { log, signal } = this.#context;
    this.hasWorkersData = this.isStandIn && (await hasStoredPipelines(this.#ensemble.znodes, log, signal));
    this.runsPipelines = options.pipelines !== false && !this.hasWorkersData;
    if (!this.runsPipelines) this.#otherPipelines = loaded.config.pipelines;
    this.#config = await this.#configOf(loaded);
  }

  get isStandIn(): boolean {
    return this.#onClaim !== undefined;
  }

  /** The part of the configuration that this process starts with. */
  get config(): Config {
    if (this.#config === null) throw new RangeError('the runtime has not started yet');
    return this.#config;
  }

  /** Whether it is a stand-in in a data directory, where calls for pipelines wait for a worker. */
  get awaitsWorker(): boolean {
    const isShared = this.#ensemble.here?.config.inMemory === false;
    return isShared && this.isStandIn && this.#context.pipelines()?.config.pipelines.length === 0;
  }

  /** A guest with pipelines wants the data directory. */
  claim(own: Pipelines): ClaimResponse {
    if (own.config.pipelines.length > 0) return 'has-pipelines';
    this.#onClaim?.('pipelines');
    return this.isStandIn ? 'hands-over' : 'keeps';
  }

  /** A guest has only tables, which only the owner can serve. @returns whether this process gives way */
  claimForTables(own: Pipelines): boolean {
    const givesWay = this.isStandIn && own.config.pipelines.length === 0 && this.config.tables === undefined;
    if (givesWay) this.#onClaim?.('tables');
    return givesWay;
  }

  /** The pipelines that read a topic, here or in another process. Null before the start. */
  readersOf(topic: string): ReturnType<ReadersOf> {
    const own = this.#context.pipelines();
    if (own === null) return null;
    // Only the process that has loaded a merge knows its inputs.
    if (!this.runsPipelines && this.#otherPipelines.some(({ generator }) => generator?.use === 'merge')) return null;
    const all = [...own.config.pipelines, ...this.#otherPipelines];
    const merging = own.declared.filter((one) => inputsOf(one).includes(topic));
    return {
      groups: all.flatMap((one) => (one.topic === topic && isReader(one) ? one.storedName : [])),
      merges: merging.map(({ name, storedName }) => ({ name, checkpointPath: checkpointPath(storedName) })),
    };
  }

  definitionsOf(topic: string): ReturnType<DefinitionsOf> {
    const declared = this.runsPipelines ? this.#context.pipelines()?.declared : undefined;
    return declared === undefined ? null : streamsMerging(topic, declared);
  }

  async #configOf(loaded: LoadedConfig): Promise<Config> {
    if (this.runsPipelines) return loaded.config;
    if (this.isStandIn) return await standInConfig(loaded);
    return { ...loaded.config, propagator: null, topics: {}, pipelines: [], tables: undefined };
  }
}
