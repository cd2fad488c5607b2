/** Two topics through `merge` into a join, a lookup or a window, and a window over windows. With pauses, restarts and reprocesses. */

import type { CloudEvent } from 'threadkeeper/plugin';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { Scene } from '../scene.ts';

const SIDES = { left: { part: 'type', is: 'left' }, right: { part: 'type', is: 'right' } };
const SUM = { count: { by: 'count' }, sum: { by: 'sum', of: 'data.value' } };
const OPERATORS = [
  [],
  [{ use: 'join', options: { ...SIDES, withinMs: 1200 } }],
  [{ use: 'lookup', options: { table: SIDES.right, as: 'row' } }],
  [{ use: 'window', options: { tumbling: { sizeMs: 2000 }, aggregates: SUM } }],
];
const OWNERS = ['ada', 'bob', 'cy'];

export async function playMerges(scene: Scene): Promise<void> {
  const inputs = [{ topic: 'right' }, { topic: 'left', key: 'data.owner' }];
  const operators = OPERATORS[scene.seed % OPERATORS.length];
  const generator = { use: 'merge', options: { inputs } };
  await scene.restart({
    topics: { left: { partitions: 2 }, right: {} },
    pipelines: [{ name: 'p', topic: 'merged', generator, operators, handler: noting(scene) }],
  });
  await publishWithTrouble(scene, 'p', ['left', 'right']);
}

/** Which key has the highest sum in each window? */
export async function playRankings(scene: Scene): Promise<void> {
  const tumbling = { sizeMs: 2000 };
  const sums = [
    { use: 'window', options: { tumbling, aggregates: SUM } },
    { use: 'map', options: { time: 'data.start' } },
  ];
  const best = { by: 'max', of: 'data.sum', take: 'data.key' };
  const rank = {
    generator: { use: 'merge', options: { inputs: [{ topic: 'sums', key: 'type' }] } },
    operators: [{ use: 'window', options: { tumbling, aggregates: { best } } }],
    handler: noting(scene),
  };
  await scene.restart({
    topics: { right: { partitions: 1 }, sums: { partitions: 1 } },
    pipelines: [
      { name: 'sum', topic: 'right', operators: sums, to: 'sums' },
      { name: 'rank', topic: 'all-sums', ...rank },
    ],
  });
  await publishWithTrouble(scene, scene.dice.pick(['sum', 'rank']), ['right']);
}

/** A handler with state is fixed, and computes its totals again. For odd seeds it reads a merge. */
export async function playReprocesses(scene: Scene): Promise<void> {
  let factor = 1;
  const use = scene.build.plugin.defineHandler({
    name: 'totals',
    state: true,
    create: () => ({
      handle: ({ data }, { state = 0 }) => ({ state: Number(state) + factor * Number(propertiesOf(data).value) }),
    }),
  });
  const merge = { topic: 'merged', generator: { use: 'merge', options: { inputs: [{ topic: 'right' }] } } };
  const source = scene.seed % 2 === 1 ? merge : { topic: 'right' };
  await scene.restart({ topics: { right: {} }, pipelines: [{ name: 'p', ...source, handler: { use, threads: 0 } }] });
  for (const from of [undefined, 'end', 'start'] as const) {
    await publishWithTrouble(scene, 'p', ['right'], 6);
    factor *= 10;
    await scene.topology.reprocess('p', { ...(from && { from }), downstream: false });
    await scene.topology.advance(10_000);
    for (const key of OWNERS) scene.trace.note(key, 'state', await scene.topology.stateOf('p', key));
  }
}

function noting({ trace }: Scene) {
  const use = ({ partitionkey, type, time, data }: CloudEvent) =>
    trace.note(String(partitionkey), 'handle', type, time, data);
  return { use };
}

/** Each event has the time of its publish. Those of `left` have their owner in their data, and not as their key. */
async function publishWithTrouble(scene: Scene, pipeline: string, topics: readonly string[], moves = 24) {
  const { dice, clock } = scene;
  for (let move = 0; move < moves; move += 1) {
    const [type, owner, value] = [dice.pick(topics), dice.pick(OWNERS), dice.between(1, 1000)];
    const partitionkey = type === 'left' ? `item-${dice.below(4)}` : owner;
    const [id, time] = [`e${scene.count('event')}`, new Date(clock.now()).toISOString()];
    await scene.topology.publish(type, [{ id, type, partitionkey, time, data: { owner, value } }]);
    await scene.move([
      [2, () => scene.topology.pause(pipeline)],
      [7, () => scene.topology.resume(pipeline)],
      [1, () => scene.restart()],
    ]);
    await scene.topology.advance(dice.between(100, 700));
  }
  await scene.topology.resume(pipeline);
  await scene.topology.advance(20_000);
}
