/**
 * Up to release 0.1.2, each value of a definition's `keep` passed the topic `<name>.handler`. That topic is now a copy, which is written
 * only if a pipeline, a stored group, a subscriber or a hook reads it. A znode tells later starts and other processes of such a reader.
 */

import { keepTopicsOf } from '../../../core/compat/keep-names.ts';
import { handlerPipelineOf } from '../../../core/events/plan/config-shape.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { WatchZnode } from '../../../core/hooks/tree-access.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { jsonIn, updateJson, type Znodes } from '../../events/shared/znodes.ts';
import { retry } from '../../kit/retry.ts';
import type { CheckedConfig, CheckedPipeline, CheckedTopic } from '../../pipelines/base/config/check-pipelines.ts';
import { HandlerWatches } from '../../pipelines/base/handler/watches.ts';
import type { Topics } from '../../pipelines/base/topics/topics.ts';
import { keepTopicOf } from './keep-topic-settings.ts';
import { copyingKept } from './kept-copies.ts';
import { TRACING } from './merged-topic.ts';

interface Services {
  readonly pipelines: () => readonly CheckedPipeline[];
  readonly topics: Topics;
  readonly hooks: HookTable;
  readonly znodes: Znodes;
  readonly watch: WatchZnode | null;
  readonly sharing: object | null;
  readonly seams: Seams;
  readonly closing: AbortSignal;
}

type OpenTopic = (topic: CheckedTopic) => Promise<unknown>;

export class KeepTopics {
  /** Those that something reads. */
  readonly names = new Set<string>();
  /** Commits wait for it, so that a new subscriber misses nothing. Never rejects. */
  opening: Promise<unknown> | null = null;
  readonly #demanded = new Set<string>();
  readonly #known = new Set<string>();
  readonly #services: () => Services;
  readonly #open: OpenTopic;

  constructor(services: () => Services, open: OpenTopic) {
    this.#services = services;
    this.#open = open;
  }

  /** Call it once the configuration's topics are open. */
  async findReaders({ pipelines, topics }: CheckedConfig): Promise<void> {
    for (const pipeline of pipelines) {
      const [name] = keepTopicsOf([pipeline.config]);
      if (name === undefined || this.#known.has(name)) continue;
      this.#known.add(name);
      await this.#followMark(name, pipeline);
      await this.#feedHooks(name, pipeline);
    }
    for (const name of keepTopicsOf(pipelines.map(({ config }) => config)))
      if (topics.some((one) => one.name === name)) this.names.add(name);
  }

  /** For a subscriber or a consumer. @returns null unless it has to wait for the topic */
  demand(name: string): Promise<unknown> | null {
    const pipeline = this.#services()
      .pipelines()
      .find(({ config }) => keepTopicsOf([config]).includes(name));
    if (pipeline === undefined) return null;
    if (this.#demanded.has(name)) return this.opening;
    this.#demanded.add(name);
    this.names.add(name);
    const { znodes, seams: time, closing: signal } = this.#services();
    const marking = updateJson({ znodes, path: readMarkPath(name), time, signal }, () => true);
    const opening = Promise.all([this.#open(keepTopicOf(name, pipeline)), marking]);
    const all = Promise.all([
      this.opening,
      opening.catch(() => this.names.delete(name) && this.#demanded.delete(name)),
    ]).finally(() => {
      if (this.opening === all) this.opening = null;
    });
    this.opening = all;
    return opening;
  }

  /** Sends the operator's kept values to the topic too, while something reads that. */
  copying({ config }: CheckedPipeline, operator: Operator): Operator {
    const [topic] = keepTopicsOf([config]);
    return topic === undefined ? operator : copyingKept(operator, topic, () => this.names.has(topic));
  }

  /** For a reader of what this process writes, so no other needs to know. */
  async write(name: string, pipeline: CheckedPipeline): Promise<void> {
    await this.#open(keepTopicOf(name, pipeline));
    this.names.add(name);
  }

  /** These hooks have got each value as an event of that handler. Both now get it after its commit. */
  async #feedHooks(topic: string, pipeline: CheckedPipeline): Promise<void> {
    const { hooks, topics, seams } = this.#services();
    const tap = [...hooks.handling.taps, ...hooks.handled.taps].find(({ name }) => name !== TRACING);
    if (tap === undefined) return;
    await this.write(topic, pipeline);
    const info = { pipeline: handlerPipelineOf(pipeline.config.name), topic };
    topics.named(topic).listeners.add((events) => {
      hooks.handling.call(events, info);
      hooks.handled.call(events, info);
    });
    seams.log.info(`topic ${topic} gets a copy of each kept value, because plugin ${tap.name} observes handled events`);
  }

  async #followMark(name: string, pipeline: CheckedPipeline): Promise<void> {
    const { znodes, watch, sharing, seams, closing } = this.#services();
    const isMarked = (data: Uint8Array | undefined): boolean => jsonIn(data ?? null) === true;
    const read = () => retry(() => znodes.read(readMarkPath(name)), { time: seams, signal: closing });
    if (isMarked((await read())?.data)) {
      await this.write(name, pipeline);
      // It may wait for a broker. If it fails, the next start asks again.
      this.#unmarkUnlessRead(name).catch(() => {});
    } else if (sharing !== null && watch !== null) {
      const watches = new HandlerWatches(watch, seams);
      const onChange = async () => isMarked((await read())?.data) && (await this.demand(name));
      watches.watch(readMarkPath(name)).subscribe(({ type }) => type === 'present' && onChange().catch(() => {})); // closed
      closing.addEventListener('abort', () => watches.close(), { once: true });
    }
  }

  /** This process continues to write, because a subscriber may have come meanwhile. */
  async #unmarkUnlessRead(name: string): Promise<void> {
    const { topics, znodes, seams: time, closing: signal } = this.#services();
    const groups = (await topics.named(name).propagator.rewind?.groups(signal)) ?? [];
    if (groups.every((group) => group === name) && !this.#demanded.has(name))
      await updateJson({ znodes, path: readMarkPath(name), time, signal }, () => false);
  }
}

/** It holds `true` while the topic may have a stored group. */
export function readMarkPath(topic: string): string {
  return `/threadkeeper/pipelines/${topic.slice(0, topic.lastIndexOf('.'))}/keep-topic`;
}
