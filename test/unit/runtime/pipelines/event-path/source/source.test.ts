/** Generators with checkpoints, and their events while the topic is full. */

import { type EventInit, UndecodedEvent } from '../../../../../../core/events/envelope/envelope.ts';
import { MapZnodes } from '../../../../../../runtime/app/testing.ts';
import type { PipelineStatus } from '../../../../../../runtime/pipelines/base/pipeline-status.ts';
import { eventually } from '../../../../../support/eventually.ts';
import { type PipelinesUnderTest, startTestPipelines, testPlugin } from '../../../../../support/pipelines.ts';
import { idsIn, newWorld, world } from '../../../../../support/plugins/model-propagator.ts';
import { feed } from '../../../../../support/plugins/scripted-generator.ts';
import { resetScript, script } from '../../../../../support/plugins/scripted-handler.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const source = suite('runtime/pipeline/source');

const GENERATOR = { use: testPlugin('scripted-generator') };
const MODEL = { use: testPlugin('model-propagator') };
const HANDLER = { use: testPlugin('scripted-handler'), threads: 0 };
const PLACE = '/threadkeeper/pipelines/p/checkpoint';

let running: PipelinesUnderTest | null = null;
source.before.each(() => {
  newWorld();
  feed.reset();
  resetScript();
});
source.after.each(async () => {
  await running?.pipelines.close();
  running = null;
});

async function start(pipeline: Readonly<Record<string, unknown>>, znodes = world.znodes): Promise<PipelinesUnderTest> {
  const config = { pipelines: [{ name: 'p', topic: 't', generator: GENERATOR, ...pipeline }] };
  running = await startTestPipelines(config, znodes);
  return running;
}

function statusOf({ pipelines }: PipelinesUnderTest): PipelineStatus {
  const [status] = pipelines.status().pipelines;
  assert.ok(status);
  return status;
}

function events(...ids: readonly string[]): readonly EventInit[] {
  return ids.map((id) => ({ type: 't', id }));
}

source(
  'a value that a generator could not convert is a dead letter with its reason, and the rest continues',
  async () => {
    const run = await start({ handler: HANDLER });
    feed.push([new UndecodedEvent('{oops', 'the line is no JSON'), ...events('1')]);
    await eventually(() => statusOf(run).handled === 1);
    const [letter] = run.pipelines.deadLetters('p');
    assert.equal(
      [letter?.event, letter?.cause.message],
      ['{oops', 'plugin scripted-generator failed in generate: not a CloudEvent 1.0: the line is no JSON'],
    );
  },
);

source('a generator starts with the checkpoint that was committed with its last events', async () => {
  const first = await start({ propagator: MODEL });
  assert.equal(feed.started, [null]);
  const before = world.znodes.commits;
  feed.push({ events: events('1', '2'), checkpoint: { line: 2 } });
  await eventually(() => statusOf(first).generated === 2);
  assert.is(world.znodes.commits - before, 1, 'events and checkpoint are one transaction');
  assert.equal(world.znodes.json(PLACE), { line: 2 });
  await first.pipelines.drain();
  await first.pipelines.close();
  await start({ propagator: MODEL });
  assert.equal(feed.started, [null, { line: 2 }]);
});

source('a full batch of a built-in generator fits into the transaction of its checkpoint', async () => {
  const before = world.znodes.commits;
  const run = await start({ generator: { use: 'load', options: { count: 3000 } }, propagator: MODEL });
  await eventually(() => statusOf(run).generator === 'ended');
  assert.is(idsIn('t').flat().length, 3000);
  assert.is(world.znodes.commits - before, 3, 'the topic takes 1000 events in a transaction');
});

source('after a crash at any commit, a generator with checkpoints neither loses nor repeats events', async () => {
  for (let crash = 1; crash <= 6; crash += 1) {
    newWorld();
    feed.reset();
    await start({ propagator: MODEL });
    world.znodes.faultOf = (commit) =>
      commit < crash ? 'none' : commit === crash && crash % 2 === 0 ? 'reply lost' : 'request lost';
    for (let line = 1; line <= 5; line += 1) feed.push({ events: events(`${line}`), checkpoint: line });
    await eventually(() => world.znodes.commits >= crash || statusOf(at()).generated === 5);
    await at().pipelines.close();
    world.znodes.faultOf = () => 'none';
    feed.reset();
    const second = await start({ propagator: MODEL });
    const [reached] = feed.started as readonly (number | null)[];
    for (let line = (reached ?? 0) + 1; line <= 5; line += 1) {
      feed.push({ events: events(`${line}`), checkpoint: line });
    }
    await eventually(() => idsIn('t')[0]?.length === 5);
    assert.equal(idsIn('t')[0], ['1', '2', '3', '4', '5'], `crash ${crash}, place ${reached}`);
    await second.pipelines.close();
  }
});

function at(): PipelinesUnderTest {
  assert.ok(running);
  return running;
}

source('without transactions the checkpoint follows the published events, and a drain waits for it', async () => {
  const znodes = new MapZnodes();
  znodes.beforeCommit = () => new Promise((resolve) => setTimeout(resolve, 5));
  const run = await start({}, znodes);
  feed.push(...Array.from({ length: 50 }, (_, line) => ({ events: events(`${line}`), checkpoint: line })));
  await eventually(() => statusOf(run).generated === 50);
  await run.pipelines.drain();
  assert.is(znodes.json(PLACE), 49);
  assert.ok(znodes.commits < 50, `${znodes.commits} commits for 50 places`);
});

source('a checkpoint without events is written; events without a checkpoint leave it unchanged', async () => {
  const run = await start({ propagator: MODEL });
  feed.push({ events: [], checkpoint: 'start' }, events('1'), { type: 't', id: '2' });
  await eventually(() => statusOf(run).generated === 2);
  assert.is(world.znodes.json(PLACE), 'start');
});

source('a checkpoint that is too large or not JSON fails the generator, and publishes nothing', async () => {
  for (const checkpoint of ['x'.repeat(70_000), 1n]) {
    feed.reset();
    const run = await start({ propagator: MODEL });
    feed.push({ events: events('1'), checkpoint });
    await eventually(() => statusOf(run).generator === 'failed');
    assert.ok(
      run.lines.some((line) => /plugin scripted-generator failed in generate: .*(larger|is a bigint)/.test(line)),
    );
    assert.equal(idsIn('t')[0], []);
    await run.pipelines.close();
  }
});

source('an invalid checkpoint znode prevents the start, and the error says what to do', async () => {
  world.znodes.put(PLACE, 'not json');
  await assert.rejects(start({ propagator: MODEL }), /checkpoint does not hold JSON: delete the znode/);
});

source('an event with an attribute named checkpoint is an event', async () => {
  const run = await start({});
  feed.push({ type: 't', id: '1', checkpoint: 'x' });
  await eventually(() => statusOf(run).generated === 1);
  assert.is(statusOf(run).deadLetters, 0);
});

/** A handler that blocks until released, behind a topic with room for two events. */
async function startStuck(
  overflow: string,
): Promise<{ readonly run: PipelinesUnderTest; readonly release: () => void }> {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  script.act = async () => {
    await released;
    return undefined;
  };
  const propagator = { use: 'memory', options: { capacity: 2 } };
  const run = await start(
    { overflow, overflowMax: 3, inFlightMax: 1, propagator, handler: { ...HANDLER, batchMax: 1 } },
    new MapZnodes(),
  );
  feed.push(...events('1', '2', '3', '4', '5', '6', '7', '8', '9'));
  return { run, release };
}

source('a built-in generator yields no more at once than may wait, so a topic with room loses nothing', async () => {
  const generator = { use: 'load', options: { count: 200 } };
  const run = await start({ generator, overflow: 'drop-newest', overflowMax: 100, handler: HANDLER }, new MapZnodes());
  await eventually(() => statusOf(run).generator === 'ended');
  assert.equal([statusOf(run).generated, statusOf(run).dropped], [200, 0]);
});

source('a batch above overflowMax loses nothing while no other is on its way', async () => {
  for (const overflow of ['drop-newest', 'drop-oldest', 'fail']) {
    feed.reset();
    const run = await start({ overflow, overflowMax: 3, handler: HANDLER }, new MapZnodes());
    feed.push(events('1', '2', '3', '4', '5'));
    await eventually(() => feed.asked === 2 || statusOf(run).generator === 'failed');
    assert.equal([statusOf(run).generator, statusOf(run).dropped], ['running', 0], overflow);
    await eventually(() => statusOf(run).handled === 5);
    await run.pipelines.close();
  }
});

source('wait: a full topic pauses the generator, and nothing is lost', async () => {
  const { run, release } = await startStuck('wait');
  await eventually(() => feed.asked === 3);
  assert.equal([statusOf(run).generated, statusOf(run).waiting], [2, 0]);
  release();
  await eventually(() => statusOf(run).handled === 9);
  assert.is(statusOf(run).dropped, 0);
});

source(
  'drop-newest and drop-oldest: the generator continues, the limit holds, and dropped events are counted',
  async () => {
    for (const [overflow, kept] of [
      ['drop-newest', ['1', '2', '3', '4', '5', '6']],
      ['drop-oldest', ['1', '2', '3', '7', '8', '9']],
    ] as const) {
      feed.reset();
      resetScript();
      const { run, release } = await startStuck(overflow);
      await eventually(() => feed.asked === 10);
      // Two in the topic, one being offered to it, three in the buffer.
      assert.equal([statusOf(run).waiting, statusOf(run).dropped], [3, 3], overflow);
      release();
      await eventually(() => statusOf(run).handled === 6);
      assert.equal(script.calls, kept);
      await run.pipelines.close();
    }
  },
);

source('fail: the generator fails with a reason, and its earlier events are handled', async () => {
  const { run, release } = await startStuck('fail');
  await eventually(() => statusOf(run).generator === 'failed');
  assert.ok(run.lines.some((line) => /failed in generate: its topic is full, and 3 events are waiting/.test(line)));
  release();
  await eventually(() => statusOf(run).handled === 6);
});

source('a drain publishes waiting events before it ends', async () => {
  const { run, release } = await startStuck('drop-newest');
  await eventually(() => statusOf(run).waiting === 3);
  const draining = run.pipelines.drain();
  release();
  await draining;
  assert.equal([statusOf(run).handled, statusOf(run).waiting], [6, 0]);
});

source('a paused generator is not asked for more events', async () => {
  const run = await start({}, new MapZnodes());
  await eventually(() => feed.asked === 1);
  run.pipelines.pause('p');
  feed.push(...events('1', '2'));
  await eventually(() => statusOf(run).state === 'paused');
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal([feed.asked, statusOf(run).generated], [1, 0]);
  run.pipelines.resume('p');
  await eventually(() => statusOf(run).generated === 2);
});

source(
  'a topic that refuses events temporarily pauses the generator, and accepted events are not sent twice',
  async () => {
    for (const checkpoint of [undefined, 'here']) {
      newWorld();
      feed.reset();
      const run = await start({ propagator: MODEL });
      world.refused.add('2');
      feed.push(checkpoint === undefined ? events('1', '2', '3') : { events: events('1', '2', '3'), checkpoint });
      feed.push(events('4'));
      await eventually(() => run.lines.some((line) => /^p: .*Error: the disk is full/.test(line)));
      assert.equal([statusOf(run).generated, statusOf(run).generator], [0, 'running']);
      world.refused.clear();
      await eventually(() => statusOf(run).generated === 4);
      const order = checkpoint === undefined ? ['1', '3', '2', '4'] : ['1', '2', '3', '4'];
      assert.equal(idsIn('t')[0], order);
      await run.pipelines.close();
    }
  },
);

source('a sender that waits for an answer learns of a refusal at once, whatever the overflow policy', async () => {
  for (const overflow of ['wait', 'drop-oldest']) {
    newWorld();
    feed.reset();
    const run = await start({ propagator: MODEL, overflow });
    const told: string[] = [];
    feed.push(events('0'));
    world.refused.add('1');
    feed.push({ events: events('1'), refused: (reason) => told.push(reason) });
    feed.push({ events: events('2'), refused: (reason) => told.push(reason) });
    await eventually(() => statusOf(run).generated === 2);
    assert.equal([told, idsIn('t')[0]], [['the disk is full'], ['0', '2']], overflow);
    await run.pipelines.close();
  }
});

source('a paused pipeline refuses senders, also one that waits for room, and takes them after it resumes', async () => {
  const propagator = { use: 'memory', options: { capacity: 1 } };
  let release = (): void => {};
  const released = new Promise<undefined>((resolve) => {
    release = () => resolve(undefined);
  });
  script.act = () => released;
  const run = await start({ propagator, handler: HANDLER }, new MapZnodes());
  const told: string[] = [];
  const send = (id: string): void => feed.push({ events: events(id), refused: (why) => told.push(`${id}: ${why}`) });
  send('1');
  send('2');
  await eventually(() => statusOf(run).generated === 1 && feed.asked === 2);
  await run.pipelines.pause('p');
  send('3');
  await eventually(() => told.length === 2);
  assert.equal(told, ['2: the pipeline is paused', '3: the pipeline is paused']);
  await run.pipelines.resume('p');
  release();
  send('4');
  await eventually(() => statusOf(run).handled === 2);
  assert.equal([statusOf(run).generated, told.length], [2, 2]);
});

source.run();
