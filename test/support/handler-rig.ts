/** One pipeline `p` on topic `in`, with a handler that a test writes, on a virtual clock. It can crash and start again. */

import type { EventInit } from '../../core/events/envelope/envelope.ts';
import { defineHandler, type HandlerDefinition } from '../../core/hooks/define.ts';
import type { Clock, Handler } from '../../core/hooks/steps.ts';
import type { PipelineStatus } from '../../runtime/pipelines/base/pipeline-status.ts';
import { type TestTopology, testTopology } from '../../runtime/testing/test-topology.ts';
import { VirtualClock } from '../../runtime/testing/virtual-clock.ts';
import { assert } from './suite.ts';

export interface RigOptions<State>
  extends Pick<HandlerDefinition<undefined, State>, 'state' | 'concurrency' | 'failures'> {
  readonly handler: (clock: Clock) => Handler<State>;
  /** Settings of the handler, and of the pipeline. */
  readonly settings?: Readonly<Record<string, unknown>>;
  readonly pipeline?: Readonly<Record<string, unknown>>;
}

export class HandlerRig {
  static readonly #open = new Set<HandlerRig>();
  readonly clock: VirtualClock;
  topology: TestTopology;

  constructor(topology: TestTopology) {
    this.topology = topology;
    this.clock = topology.clock;
    HandlerRig.#open.add(this);
  }

  static async start<State>(options: RigOptions<State>): Promise<HandlerRig> {
    return new HandlerRig(await testTopology({ clock: new VirtualClock(), pipelines: pipelinesOf(options) }));
  }

  static async closeAll(): Promise<void> {
    for (const { topology } of HandlerRig.#open) await topology.close();
    HandlerRig.#open.clear();
  }

  get status(): PipelineStatus {
    const [status] = this.topology.status().pipelines;
    assert.ok(status);
    return status;
  }

  /** The data of the events in topic `out`. */
  get emitted(): readonly unknown[] {
    return this.topology.events('out').map(({ event }) => event.data);
  }

  /** Events `id:key`, or `id` without a key. */
  async publish(events: readonly string[], attributes: Partial<EventInit> = {}): Promise<void> {
    const all = events.map((text) => {
      const [id = '', partitionkey] = text.split(':');
      return { type: 'job', id, ...(partitionkey === undefined ? {} : { partitionkey }), ...attributes };
    });
    await this.topology.publish('in', all);
  }

  /** The attribute for an event that is due so much later. */
  in(ms: number): { readonly notbefore: string } {
    return { notbefore: new Date(this.clock.now() + ms).toISOString() };
  }

  /** Ends the process without a drain, and starts another on what it has stored. */
  async restart<State>(options: RigOptions<State>, seed = 2): Promise<void> {
    const { clock, znodes } = this.topology;
    await this.topology.close();
    this.topology = await testTopology({ clock, znodes, seed, pipelines: pipelinesOf(options) });
  }
}

function pipelinesOf<State>({ handler, settings, pipeline, ...declared }: RigOptions<State>): readonly unknown[] {
  const use = defineHandler<undefined, State>({ name: 'rig', ...declared, create: (_, { clock }) => handler(clock) });
  const retry = { attempts: 3, delayMs: 100, jitter: 0 };
  const propagator = { use: 'log' };
  return [
    { name: 'p', topic: 'in', propagator, handler: { use, retry, ...settings }, ...pipeline },
    { name: 'out', topic: 'out', propagator },
  ];
}

export function range(count: number, name: (index: number) => string): string[] {
  return Array.from({ length: count }, (_, index) => name(index));
}
