/** Events that an operator throws on share the commit of their batch, and end as they would alone. */

import { testTopology } from 'threadkeeper/testing';
import { defineOperator } from '../../../../../core/hooks/define.ts';
import type { Plugin } from '../../../../../core/hooks/index.ts';
import { propertiesOf } from '../../../../../core/kit/properties.ts';
import { VirtualClock } from '../../../../../runtime/app/testing.ts';
import { eventually } from '../../../../support/eventually.ts';
import { startTestPipelines, testPlugin } from '../../../../support/pipelines.ts';
import { idsIn, newWorld, world } from '../../../../support/plugins/model-propagator.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/operators: failed events');
t.before.each(() => void newWorld());

/** Counts each event, and then throws on one of the type `bad`. */
const counting = defineOperator({
  name: 'counting',
  create: () => ({
    apply(event, { state }) {
      state.put('count', Number(state.get('count') ?? 0) + 1);
      if (event.type === 'bad') throw new Error('declined');
      return [{ event: { ...event, id: `${event.id}=${state.get('count')}` }, topic: null }];
    },
  }),
});

const eventsOf = (types: readonly string[]) => types.map((type, at) => ({ type, id: `${at}`, partitionkey: 'k' }));

async function start(onPoison: string, clock?: VirtualClock) {
  const propagator = { use: testPlugin('model-propagator') };
  const pipeline = { name: 'p', topic: 'in', propagator, operators: [{ use: counting }], to: 'out' };
  const config = { pipelines: [{ ...pipeline, handling: { onPoison } }] };
  const { pipelines } = await startTestPipelines(config, world.znodes, clock);
  return { pipelines, status: () => pipelines.status().pipelines[0] };
}

for (const onPoison of ['dead-letter', 'skip'])
  t(`10,000 events, of which a tenth fails, take at most 100 commits (${onPoison})`, async () => {
    const { pipelines, status } = await start(onPoison);
    try {
      const events = eventsOf(Array.from({ length: 10_000 }, (_, at) => (at % 10 === 3 ? 'bad' : 'good')));
      const idsOf = (wanted: string) => events.flatMap(({ type, id }) => (type === wanted ? id : []));
      const before = world.znodes.commits;
      for (let at = 0; at < events.length; at += 1000) await pipelines.publish('in', events.slice(at, at + 1000));
      await eventually(() => status()?.handled === 9000);
      assert.ok(world.znodes.commits - before <= 100, `${world.znodes.commits - before} commits`);
      assert.equal(idsIn('out'), [idsOf('good').map((id, at) => `${id}=${at + 1}`)]);
      const letters = pipelines.deadLetters('p').map(({ offset }) => `${offset}`);
      assert.equal([letters, status()?.skipped], onPoison === 'skip' ? [[], 1000] : [idsOf('bad'), 0]);
      assert.equal(world.znodes.json('/model/groups/p/in/0'), { offset: 10_000, beyond: [] });
    } finally {
      await pipelines.close();
    }
  });

t('while its dead letter has no topic, the earlier events are committed and the later ones wait', async () => {
  world.forbidden.add('p.dead-letters');
  const clock = new VirtualClock();
  const { pipelines, status } = await start('dead-letter', clock);
  try {
    await pipelines.publish('in', eventsOf(['good', 'bad', 'good', 'bad', 'good']));
    await eventually(() => status()?.signs?.waitingLetters?.keys === 1);
    assert.equal(idsIn('out'), [['0=1']]);
    world.forbidden.clear();
    await eventually(() => clock.advance(5000).then(() => status()?.handled === 3));
    assert.equal(idsIn('out'), [['0=1', '2=2', '4=3']]);
    assert.equal(
      pipelines.deadLetters('p').map(({ offset, attempts }) => `${offset}: ${attempts}`),
      ['1: 1', '3: 1'],
    );
  } finally {
    await pipelines.close();
  }
});

for (const [onPoison, fate] of Object.entries({ 'dead-letter': 'dead-letter', skip: 'skipped' }))
  t(`the timeline and the hook handled learn that it has failed (${onPoison})`, async () => {
    const handled: string[] = [];
    const watcher: Plugin = {
      name: 'watcher',
      apply: ({ hooks }) => hooks.handled.tap((events) => void handled.push(...events.map(({ id }) => id))),
    };
    const pipeline = { name: 'p', topic: 'in', operators: [{ use: counting }], to: 'out', handling: { onPoison } };
    const topology = await testTopology({ plugins: [watcher], pipelines: [pipeline], timeline: { keepMs: 60_000 } });
    try {
      await topology.publish('in', eventsOf(['good', 'bad', 'good', 'bad']));
      assert.equal(handled, ['0', '2']);
      assert.equal(
        (await topology.timeline('k')).map(({ outcome, error, emitted }) => [outcome, error, emitted?.length]),
        [
          ['handled', undefined, 0],
          [fate, 'declined', 0],
          ['handled', undefined, 2],
          [fate, 'declined', 0],
        ],
      );
    } finally {
      await topology.close();
    }
  });

t("its dead letter keeps its place among those of the pipeline's handler, and a caller gets its error", async () => {
  const handle = ({ type }: { type: string }): void => {
    if (type === 'worse') throw new Error('refused');
  };
  const handler = { use: handle, retry: { attempts: 1 } };
  const topology = await testTopology({
    pipelines: [{ name: 'p', topic: 'in', operators: [{ use: counting }], handler }],
  });
  try {
    await topology.publish('in', eventsOf(['good', 'worse', 'bad', 'worse', 'bad', 'good']));
    assert.equal(
      (await topology.deadLetters('p')).map(({ offset }) => offset),
      [1, 2, 3, 4],
    );
    const refused = await topology.request('in', { type: 'bad' }).catch((error: unknown) => error);
    assert.is(propertiesOf(refused).reason, 'dead-letter', String(refused));
    assert.match(String(refused), /declined/);
  } finally {
    await topology.close();
  }
});

t.run();
