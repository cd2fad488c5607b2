/** A handler that emits to a user's own propagator, whose `publish` throws. Each order has ended before the next one begins. */

import type { CloudEvent, Subscription } from 'threadkeeper/plugin';
import { unchecked } from '../../../support/unchecked.ts';
import { RETRY, type Scene } from '../scene.ts';
import { ownMessage } from '../trace.ts';

/** How many calls of `publish` throw. */
const OUTAGES = { none: 0, 'one error': 1, 'lasting errors': Infinity, unavailable: 7 } as const;
const GUARANTEES = ['at-least-once', 'at-least-once', 'at-most-once'] as const;

type Outage = keyof typeof OUTAGES;

export async function playPropagators(scene: Scene): Promise<void> {
  const { dice, trace } = scene;
  const guarantee = GUARANTEES[scene.seed % GUARANTEES.length] ?? 'at-least-once';
  const propagator = { use: brokerOf(scene, guarantee) };
  await scene.restart({ handlers: [ordersOf(scene)], pipelines: [{ name: 'audit', topic: 'audit', propagator }] });
  for (let at = 0; at < 8; at += 1) {
    const [key, data] = [`order${at}`, dice.pick(Object.keys(OUTAGES))];
    const { topology } = scene;
    const event = { type: 'order', partitionkey: key, data };
    trace.note(key, guarantee, 'with', data);
    if (dice.chance(0.2)) await trace.noteOutcome(key, 'publish', topology.publish('audit', event));
    else await trace.noteOutcome(key, 'request', topology.request('orders', event, { timeoutMs: 120_000 }));
    await topology.advance(120_000);
    trace.note(key, 'state', await topology.stateOf('orders', key));
    if (dice.chance(0.2)) await scene.restart();
  }
}

function ordersOf({ build, trace }: Scene) {
  const handle = ({ partitionkey = '', data }: CloudEvent) => {
    trace.note(partitionkey, 'handle');
    return {
      state: 'placed',
      reply: 'ok',
      events: [{ topic: 'audit', event: { type: 'placed', partitionkey, data } }],
    };
  };
  return build.plugin.defineHandler({ name: 'orders', state: true, retry: RETRY, create: () => ({ handle }) });
}

function brokerOf(scene: Scene, guarantee: (typeof GUARANTEES)[number]) {
  const { definePropagator, UnavailableError } = scene.build.plugin;
  const publish = async (events: readonly CloudEvent[]): Promise<void> => {
    for (const { partitionkey = '', type, data } of events) {
      const Failure = data === 'unavailable' ? UnavailableError : Error;
      if (scene.count(partitionkey) <= OUTAGES[unchecked<Outage>(data)]) throw new Failure(ownMessage('no broker'));
      scene.trace.note(partitionkey, 'the broker has', type);
    }
  };
  return definePropagator({
    name: 'broker',
    create: () => ({ guarantee, batchMax: 100, publish, subscribe: silentSubscription, async close() {} }),
  });
}

function silentSubscription(): Subscription {
  let end = (_: null): void => {};
  const ended = new Promise<null>((resolve) => (end = resolve));
  return { pull: () => ended, async settle() {}, close: async () => end(null) };
}
