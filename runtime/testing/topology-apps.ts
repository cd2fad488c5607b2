/** The apps of a test topology's plugins. Unlike the test's own calls, theirs never move the clock: a plugin is part of the program. */

import { readReply, topicName, writeEvent, writeEvents } from '../../core/hooks/topic-definition.ts';
import { Coordinator } from '../app/calls/coordination/coordinator.ts';
import { LocalCalls } from '../app/calls/operations/local-calls.ts';
import type { OperationHost } from '../app/calls/operations/operation.ts';
import type { ZnodeHost } from '../app/calls/operations/znode-host.ts';
import { type AppTarget, createPluginApp } from '../app/calls/plugin-app/plugin-app.ts';
import { typedEvents } from '../app/services/observers/typed-events.ts';
import type { Seams } from '../events/shared/seams.ts';
import type { ConsumeHost } from '../events/topics.ts';
import { checkConsumerOptions, EventConsumer } from '../events/topics.ts';
import { PluginApps } from '../pipelines/base/plugins/plugin-apps.ts';
import { mapRecipes } from './map-coordination.ts';
import type { MapZnodes } from './map-znodes.ts';

/** What exists before the plugins load. */
export interface EarlyParts {
  readonly znodes: MapZnodes;
  readonly znodeHost: ZnodeHost;
  readonly seams: Required<Seams>;
}

interface OpenTopology
  extends Pick<OperationHost, 'pipelines' | 'tables' | 'status'>,
    Pick<ConsumeHost, 'consumers' | 'join'>,
    Pick<AppTarget['topics'], 'consume'> {}

export class TopologyApps {
  readonly all = new PluginApps((plugin) => createPluginApp(plugin, this.#target()));
  readonly #parts: EarlyParts;
  readonly #warn = (text: string, stack?: string): void => this.#parts.seams.log.warn(text, stack);
  #topology: OpenTopology | null = null;
  #coordinator: Coordinator | null = null;

  constructor(parts: EarlyParts) {
    this.#parts = parts;
  }

  connect(topology: OpenTopology): void {
    this.#topology = topology;
    this.all.connect();
  }

  /** See `Coordinator.interrupt`. */
  interrupt(): void {
    void this.#coordinator?.interrupt();
  }

  get #open(): OpenTopology {
    if (this.#topology === null) throw new RangeError('the topology has not started yet');
    return this.#topology;
  }

  #target(): AppTarget {
    const { seams } = this.#parts;
    const [calls, host] = [new LocalCalls(this.#warn), this.#host()];
    const target: AppTarget = {
      topics: this.#topics(),
      seams,
      log: (_level, text, stack) => this.#warn(text, stack),
      perform: (...args) => calls.perform(host, ...args),
      observe: (name, params) => calls.observe(name, params, host),
      coordinator: async () => this.#coordinatorOf(target),
      pipelines: () => this.#topology?.pipelines ?? null,
      isReadBack: () => false,
      newEventId: () => this.#topology?.pipelines.services.topics.newId(),
      servePage: async () => new Response('a test topology has no web page', { status: 501 }),
    };
    return target;
  }

  /** Its znodes work before there are pipelines. */
  #host(): OperationHost {
    const open = (): OpenTopology => this.#open;
    return {
      get pipelines() {
        return open().pipelines;
      },
      get tables() {
        return open().tables;
      },
      status: () => open().status(),
      znodeHost: async () => this.#parts.znodeHost,
    };
  }

  #coordinatorOf({ perform, observe, pipelines, seams }: AppTarget): Coordinator {
    this.#coordinator ??= new Coordinator({
      perform: (name, params) => perform(name, params),
      observe,
      isHost: () => true,
      openRecipes: async () => mapRecipes(this.#parts.znodes),
      pipelines: () => pipelines()?.config.pipelines ?? [],
      seams,
    });
    return this.#coordinator;
  }

  #topics(): AppTarget['topics'] {
    const warn = this.#warn;
    return {
      publish: async (topic, events) => {
        const [{ pipelines }, name] = [this.#open, topicName(topic)];
        await pipelines.store(name, await writeEvents(topic, pipelines.copyFor(name, events)));
      },
      request: async (topic, event, options = {}) => {
        const [{ pipelines }, name] = [this.#open, topicName(topic)];
        const written = await writeEvent(topic, pipelines.copyFor(name, event));
        return await readReply(topic, await pipelines.ask(name, written, options));
      },
      events: (topic, options) =>
        typedEvents(this.#open.pipelines.events(topicName(topic)), { ...options, topic, warn }),
      consume: (topic, options, work) => this.#open.consume(topic, options, work),
      consumer: async (topic, options) => {
        const { join, consumers } = this.#open;
        checkConsumerOptions(options);
        const joinGroup = () => join(topicName(topic), options);
        return new EventConsumer({ source: await joinGroup(), join: joinGroup, topic, options, consumers, warn });
      },
    };
  }
}
