/** The models' random events from a generator that throws, through random operators, with repeats, pauses and restarts. */

import type { CloudEvent } from 'threadkeeper/plugin';
import { rowsOf } from '../../../unit/plugins/operators/random-rows.ts';
import { RETRY, type Scene } from '../scene.ts';
import { ownMessage } from '../trace.ts';

const WINDOW = {
  by: 'data.key',
  aheadMs: 3_600_000,
  aggregates: { count: { by: 'count' }, sum: { by: 'sum', of: 'data.value' } },
};
const SIDES = { left: { part: 'type', is: 'l' }, right: { part: 'type', is: 'r' }, by: 'data.key' };

export async function playOperators(scene: Scene): Promise<void> {
  const { trace } = scene;
  const use = (event: CloudEvent) => {
    trace.note(String(event.partitionkey), 'handle', event.id, event.type, event.time);
    return { events: [{ topic: 'out', event }] };
  };
  const operators = [{ use: faultyOf(scene) }, drawStateless(scene), drawStateful(scene)];
  const steps = { generator: { use: generatorOf(scene) }, operators, handler: { use, retry: RETRY } };
  await scene.restart({ pipelines: [{ name: 'p', topic: 'in', ...steps }], topics: { out: {}, side: {} } });
  for (let move = 0; move < 20; move += 1) {
    await scene.move([
      [1, () => scene.topology.pause('p')],
      [5, () => scene.topology.resume('p')],
      [1, () => scene.restart()],
    ]);
    await scene.topology.advance(1000);
    trace.noteChange('p', 'discarded', (await scene.topology.statusOf('p')).discarded);
  }
  await scene.restart();
  await scene.topology.resume('p');
  await scene.topology.advance(30_000);
}

function drawStateless({ dice }: Scene) {
  const where = { part: 'data.value', above: 4 };
  return dice.pick<unknown>([
    { use: 'filter', options: { where: { not: where } } },
    { use: 'map', options: { data: { key: 'data.key', value: 'data.value', unit: { value: 'kg' } } } },
    { use: 'route', options: { rules: [{ where, to: 'side' }] } },
    { use: 'split', options: { part: 'data.items' } },
    { use: 'tee', options: { to: ['side'] } },
  ]);
}

function drawStateful({ dice, seed }: Scene) {
  const [outOfOrderMs, lateMs] = [dice.pick([0, 700]), dice.pick([0, 1500])];
  const all = [
    { use: 'window', options: { ...WINDOW, tumbling: { sizeMs: 2000 }, outOfOrderMs, lateMs } },
    // An event that only some of its windows take would count as discarded.
    {
      use: 'window',
      options: { ...WINDOW, hopping: { sizeMs: 2000, everyMs: 500 }, outOfOrderMs, lateMs, discarded: null },
    },
    { use: 'window', options: { ...WINDOW, session: { gapMs: 1200 }, outOfOrderMs } },
    {
      use: 'join',
      options: {
        ...SIDES,
        aheadMs: 3_600_000,
        withinMs: 1200,
        outOfOrderMs,
        unmatched: dice.pick(['none', 'left', 'both']),
      },
    },
    { use: 'dedupe', options: { by: [dice.pick(['id', 'data.key'])], withinMs: 3000 } },
    { use: 'lookup', options: { table: SIDES.right, as: 'row' } },
  ];
  return all[seed % all.length];
}

function faultyOf({ build, dice }: Scene) {
  const bad = `e${dice.below(40)}`;
  const apply = (event: CloudEvent) => {
    if (event.id === bad) throw new Error(ownMessage(bad));
    return [{ event, topic: null }];
  };
  return build.plugin.defineOperator({ name: 'faulty', stateless: true, create: () => ({ apply }) });
}

/** After it has thrown, it continues from its checkpoint at the next restart. */
function generatorOf(scene: Scene) {
  const { dice, trace } = scene;
  const batches = rowsOf(() => dice.unit()).map(({ id, side, ms, key, value }) => {
    const data = {
      key,
      value,
      items: [
        { key, value },
        { key, value: 1 },
      ],
    };
    const event = { id, type: side, partitionkey: key || 'none', time: new Date(ms).toISOString(), data };
    return dice.chance(0.1) ? [event, event] : [event];
  });
  const throwsAt = dice.below(2 * batches.length);
  return scene.build.plugin.defineGenerator({
    name: 'rows',
    async *generate(_, { clock, signal, checkpoint }) {
      trace.note('generator', 'generate', { checkpoint });
      for (let at = Number(checkpoint ?? 0); at < batches.length; at += 1) {
        await clock.wait(307, signal);
        if (at === throwsAt && scene.count('throws') === 1) throw new Error(ownMessage('the source is down'));
        yield { events: batches[at] ?? [], checkpoint: at + 1 };
      }
    },
  });
}
