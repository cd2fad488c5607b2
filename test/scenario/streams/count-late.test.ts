/** E531: a reprocess with `countLate` gives a definition's steps their events in the order of time. */

import { definePipeline, type PipelineDefinition } from '../../../plugins/streams/index.ts';
import { type TestTopology, testTopology } from '../../../runtime/app/testing.ts';
import { eventually } from '../../support/eventually.ts';
import { assert, suite } from '../../support/suite.ts';
import { crashAfter } from '../../support/time-topology.ts';
import { unchecked } from '../../support/unchecked.ts';
import { Service, Site, valuesOf } from './backfill-support.ts';
import { at, numbers } from './support.ts';

const t = suite('scenario/streams/count-late', { timeoutMs: 120_000 });
let kit: TestTopology;
const site = new Site();
t.after.each(async () => {
  await Promise.all([kit.close(), site.close()]);
});
t.after(() => site.directory.remove());

/** More than one tick takes. */
const COUNT = 1201;
const SHUFFLED = Array.from({ length: COUNT }, (_, count) => (count * 487) % COUNT);
/** How many values have followed their predecessor, and the next one that would. */
const inOrder = ([count = 0, next]: number[], value: number): number[] => [count + Number(value === next), value + 1];

async function open(definition: PipelineDefinition, more: object = {}): Promise<void> {
  kit = await testTopology(unchecked({ propagator: 'log', handlers: [definition], ...more }));
}

async function reprocess(): Promise<void> {
  await kit.reprocess('p', { countLate: true });
  await kit.catchUp('p');
}

t('each value counts once and in its turn, whenever the process ends', async () => {
  const definition = definePipeline('p', (from) => from(numbers).scan(inOrder, [0, 0]).keep());
  const topics = { numbers: { partitions: 1 } };
  let crashes = 0;
  for (let allowed = 3; ; allowed += 2) {
    await open(definition, { topics });
    await kit.publish(
      numbers,
      SHUFFLED.map((value) => at(value, 'a', value)),
    );
    const hasCrashed = await crashAfter(unchecked(kit), allowed, reprocess);
    await open(definition, { topics, znodes: kit.znodes, clock: kit.clock });
    await kit.advance(10_000);
    assert.equal(await kit.stateOf('p', 'a'), [COUNT, COUNT], `after ${allowed} commits`);
    if (!hasCrashed) break;
    crashes += 1;
    await kit.close();
  }
  assert.ok(crashes > 2, `${crashes} crashes`);
});

t('the results of mapAsync wait too, and a value that fails is a dead letter that a redrive counts', async () => {
  let [calls, isBroken] = [0, false];
  const call = async (value: number) => {
    calls += 1;
    return 10 * value;
  };
  const append = (all: string, value: number) =>
    (isBroken && value === 20 ? assert.unreachable('no twenty') : `${all} ${value}`) as string;
  await open(definePipeline('p', (from) => from(numbers).mapAsync(call).scan(append, '').keep()));
  await kit.publish(numbers, [at(3, 'a', 3), at(2, 'a', 2), at(1, 'a', 1)]);
  isBroken = true;
  await reprocess();
  assert.equal([await kit.stateOf('p', 'a'), calls], [' 10 30', 6]);
  isBroken = false;
  await kit.redrive('p');
  assert.equal([await kit.stateOf('p', 'a'), calls], [' 10 30 20', 6]);
});

t('an erase deletes the events that wait', async () => {
  const service = new Service();
  const call = (value: number) => (value === 9 ? service.call(value) : Promise.resolve(value));
  const definition = definePipeline('p', (from) => from(numbers).mapAsync(call).scan(inOrder, [0, 0]).keep());
  const app = await site.deploy(definition, { topics: { numbers: { partitions: 1 } } });
  await app.publish(numbers, [at(1, 'secret', 0), at(2, 'a', 9)]);
  await app.catchUp('p');
  service.close();
  await app.reprocess('p', { countLate: true });
  await eventually(
    async () => (await app.statusOf('p')).eventTime?.[0]?.heldBy === 'reprocess' && service.waiting === 1,
  );
  await app.erase(['secret']);
  service.open();
  await app.catchUp('p');
  assert.equal(await valuesOf(app, 'p'), { a: [0, 10] });
});

t.run();
