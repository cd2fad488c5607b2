/**
 * Stands in for the pipeline `<name>.handler`, which stored the values of a definition's `keep` up to release 0.1.2.
 *
 * It is a pipeline without stages, which only calls find. So a pause or a drain of it stops nothing. Reads, `setState` and dead letters
 * go to the definition, and `status` gets an entry for it.
 */

import { definitionOfKeep, hasKeep } from '../../../core/compat/keep-names.ts';
import type { DeadLetter } from '../../../core/events/contracts.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import type { TimelineEntry } from '../../../core/events/timeline/entry.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { PipelineStatus } from '../../pipelines/base/pipeline-status.ts';
import { DeadLetters } from '../../pipelines/event-path/dead-letters/dead-letters.ts';
import type { TimelineOptions } from '../../pipelines/operations/keys/timelines.ts';
import type { PipelineServices } from '../../pipelines/running/lifecycle/make-pipeline.ts';
import { Pipeline } from '../../pipelines/running/lifecycle/pipeline.ts';

interface Running {
  readonly config: { readonly pipelines: readonly PipelineConfig[] };
  readonly byName: ReadonlyMap<string, Pipeline>;
  readonly services: PipelineServices;
  named(name: string): Pipeline;
  configOf(name: string): PipelineConfig;
}

export class KeepHandlers {
  readonly #running: Running;
  /** By the definition's own. */
  readonly #standIns = new WeakMap<Pipeline, Pipeline>();
  readonly #warnedTopics = new Set<string>();

  constructor(running: Running) {
    this.#running = running;
  }

  /** The name of the pipeline that has the keys of this one. */
  ownerOf(name: string): string {
    return definitionOfKeep(this.#running.config.pipelines, name)?.name ?? name;
  }

  configOf(name: string): PipelineConfig | undefined {
    const definition = definitionOfKeep(this.#running.config.pipelines, name);
    if (definition === undefined) return undefined;
    const storedName = handlerPipelineOf(definition.storedName);
    const names = { name: handlerPipelineOf(definition.name), storedName, splitFrom: definition.name };
    return { ...definition, ...names, topic: storedName, generator: null, operators: [] };
  }

  named(name: string): Pipeline | undefined {
    const config = this.configOf(name);
    const definition = this.#running.byName.get(config?.splitFrom ?? '');
    if (config === undefined || definition === undefined) return undefined;
    const { hooks, topics, seams } = this.#running.services;
    const known = this.#standIns.get(definition);
    if (known?.name === config.name) return known;
    const letters = new DeadLetters({ pipeline: config.storedName, hooks, topics, seams, topic: null });
    const made = new Pipeline({
      name: config.name,
      topic: definition.topic,
      letters,
      log: seams.log,
      clock: seams.clock,
    });
    this.#standIns.set(definition, made);
    return made;
  }

  /** Never silent: the caller may expect the values to wait. */
  onPause(name: string): void {
    if (this.ownerOf(name) === name) return;
    const instead = `To stop its values, pause ${this.ownerOf(name)}`;
    this.#running.services.seams.log.warn(
      `${name}: the pause stops nothing, because keep is a part of its steps. ${instead}`,
    );
  }

  /** Never silent: the topic takes the events, but it is only a copy now. */
  onPublish(topic: string): void {
    const owner = this.ownerOf(topic);
    if (owner === topic || this.#warnedTopics.has(topic)) return;
    this.#warnedTopics.add(topic);
    const instead = 'Publish to its inputs, or call setState';
    this.#running.services.seams.log.warn(
      `${topic}: ${owner} does not keep the events that you publish here, because keep is a part of its steps. ${instead}`,
    );
  }

  /** Adds an entry for each definition with `keep`. */
  withEntries(statuses: readonly PipelineStatus[]): readonly PipelineStatus[] {
    const keeping = new Set(this.#running.config.pipelines.filter(hasKeep).map(({ name }) => name));
    return [...statuses, ...statuses.flatMap((one) => (keeping.has(one.name) ? this.entryFor(one) : []))];
  }

  entryFor({ name, keys, storeBytes, steps = [] }: PipelineStatus): PipelineStatus {
    const own = this.#running.named(handlerPipelineOf(name)).status();
    const { storedName: topic } = this.#running.configOf(own.name);
    const unpaused = own.state === 'paused' ? 'running' : own.state;
    const state = this.#running.services.pauses.has(topic) ? 'paused' : unpaused;
    const handled = steps.reduce((sum, step) => sum + (step.kind === 'keep' ? step.out : 0), 0);
    return { ...own, topic, state, keys, storeBytes, handled, partOf: name };
  }

  /** For this name, it selects the kept values from what `read` finds of the definition. */
  async timeline(options: TimelineOptions, read: (page: TimelineOptions) => Promise<readonly TimelineEntry[]>) {
    const { pipeline = '', limit = 100 } = options;
    const own = this.configOf(pipeline)?.name;
    if (own === undefined) return await read(options);
    const found: TimelineEntry[] = [];
    let { before } = options;
    do {
      const page = await read({ limit, before });
      found.unshift(...page.filter((entry) => entry.pipeline === own));
      before = page[0]?.cursor;
    } while (before !== undefined && found.length < limit);
    return found.slice(-limit);
  }

  /** Which of the definition's dead letters are this pipeline's. Undefined for any other pipeline. */
  lettersOf(name: string): ((letter: DeadLetter) => boolean) | undefined {
    return this.ownerOf(name) === name ? undefined : isOfKeep;
  }
}

function isOfKeep({ event }: DeadLetter): boolean {
  return /\/keep(-\d+)?$/.test(String(propertiesOf(event).streamresume));
}
