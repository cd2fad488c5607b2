/** A plugin of each kind. Each calls `bench.start` when it starts and `bench.work` for each event, where a test puts its faults. */

import { EventEmitter, once } from 'node:events';
import { concatMap, fromEvent } from 'rxjs';
import {
  defineGenerator,
  defineHandler,
  defineOperator,
  definePlugin,
  definePropagator,
  fields,
  number,
  secret,
  text,
} from 'threadkeeper/plugin';
import { ModelTopic } from '../../runtime/testing/model-topic.ts';
import { world } from '../support/plugins/model-propagator.ts';

/** Also the source of the generators, which numbers its messages from 1. */
export class Bench extends EventEmitter {
  sent = 0;
  acknowledged = 0;
  readonly handled: string[] = [];
  start: (release: number) => void = () => {};
  work: (id: string) => Promise<void> | void = () => {};
}

export let bench = new Bench();

export function resetBench(): void {
  bench = new Bench();
}

/** No rule for names would take `place` for a secret. */
const options = fields({ place: secret(text('nowhere')), release: number({ otherwise: 1 }) });

async function receive(id: number, signal: AbortSignal) {
  while (bench.sent < id) await once(bench, 'message', { signal });
  return { type: 'message', id: String(id) };
}

async function worked<Event extends { readonly id: string }>(event: Event): Promise<Event> {
  await bench.work(event.id);
  return event;
}

/** Feeds the kinds that are no generators. */
export const feeder = defineGenerator({
  name: 'feeder',
  async *generate(_options, { signal }) {
    for (let id = 1; ; id += 1) yield await receive(id, signal);
  },
});

export const polling = defineGenerator({
  name: 'polling',
  options,
  async *generate({ release }, { checkpoint, signal }) {
    bench.start(release);
    for (let id = Number(checkpoint) + 1; ; id += 1)
      yield { events: [await worked(await receive(id, signal))], checkpoint: id };
  },
});

export const acknowledging = defineGenerator({
  name: 'acknowledging',
  options,
  acknowledges: true,
  async *generate({ release }, { signal }) {
    bench.start(release);
    for (; ; bench.acknowledged += 1) yield await worked(await receive(bench.acknowledged + 1, signal));
  },
});

export const observable = defineGenerator({
  name: 'observable',
  options,
  restart: true,
  generate({ release }) {
    bench.start(release);
    return fromEvent(bench, 'message').pipe(concatMap((id) => worked({ type: 'message', id: String(id) })));
  },
});

export const propagator = definePropagator({
  name: 'propagator',
  options,
  change: ({ release }) => bench.start(release),
  create({ release }, { topic }) {
    bench.start(release);
    const model = new ModelTopic({ topic, znodes: world.znodes, disk: [], partitions: 1 });
    const publish = model.publish.bind(model);
    model.publish = async (events, signal) => await publish(await Promise.all(events.map(worked)), signal);
    return model;
  },
});

export const operator = defineOperator({
  name: 'operator',
  options,
  stateless: true,
  create({ release }) {
    bench.start(release);
    return {
      apply(event) {
        void bench.work(event.id);
        return [{ event, topic: null }];
      },
    };
  },
});

export const handler = defineHandler({
  name: 'handler',
  options,
  create({ release }) {
    bench.start(release);
    return { handle: async (event) => void bench.handled.push((await worked(event)).id) };
  },
});

export const hooks = definePlugin({
  name: 'hooks',
  options,
  apply({ hooks }, { release }) {
    hooks.start.tap(() => bench.start(release));
    hooks.handled.tap(([first]) => bench.work(first?.id ?? ''));
  },
});
