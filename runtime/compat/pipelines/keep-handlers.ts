/**
 * Stands in for the pipeline `<name>.handler`, which stored the values of a definition's `keep` up to release 0.1.2.
 *
 * It is a pipeline without stages, which only calls find. So a pause or a drain of it stops nothing. keep-calls.ts has the calls
 * that go to the definition instead.
 */

import { definitionOfKeep } from '../../../core/compat/keep-names.ts';
import type { DeadLetter } from '../../../core/events/contracts.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import { DeadLetters } from '../../pipelines/event-path/dead-letters/dead-letters.ts';
import type { PipelineServices } from '../../pipelines/lifecycle/make-pipeline.ts';
import { Pipeline } from '../../pipelines/lifecycle/pipeline.ts';

interface Running {
  readonly config: { readonly pipelines: readonly PipelineConfig[] };
  readonly byName: ReadonlyMap<string, Pipeline>;
  readonly services: Pick<PipelineServices, 'hooks' | 'topics' | 'seams'>;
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

  /** Which of the definition's dead letters are this pipeline's. Undefined for any other pipeline. */
  lettersOf(name: string): ((letter: DeadLetter) => boolean) | undefined {
    return this.ownerOf(name) === name ? undefined : isOfKeep;
  }
}

function isOfKeep({ event }: DeadLetter): boolean {
  return /\/keep(-\d+)?$/.test(String(propertiesOf(event).streamresume));
}
