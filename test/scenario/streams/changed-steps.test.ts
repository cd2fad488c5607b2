/** The backfill that starts when a deploy changes the options of a step: what it makes whole, what it leaves alone, and when it waits. */

import { definePipeline, type Stream } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { assert, suite } from '../../support/suite.ts';
import { unchecked } from '../../support/unchecked.ts';
import { afterCall, removeUpTo, Site, valuesOf } from './backfill-support.ts';
import { add, at, numbers, START_MS, SUM } from './support.ts';

const t = suite('scenario/streams/changed-steps', { timeoutMs: 120_000 });
const site = new Site();
t.after.each(() => site.close());
t.after(() => site.directory.remove());

const ONE = { topics: { numbers: { partitions: 1 } } };
const COUNT = { n: { by: 'count' } } as const;
const BOTH = { ...COUNT, ...SUM };
const EVENTS = [at(1, 'a', 1), at(11, 'a', 2), at(21, 'a', 4)];

interface Result {
  readonly n: number;
  readonly sum?: number | null;
}

interface Version {
  readonly rules?: object;
  readonly sizeMs?: number;
  readonly onPoison?: 'skip';
  readonly before?: (values: Stream<number>) => Stream<number>;
  /** Adds more steps. */
  readonly beside?: (results: Stream<Result>, values: Stream<number>) => unknown;
}

async function deploy(version: Version, ...events: ReturnType<typeof at<number>>[]): Promise<Runtime> {
  const { rules = COUNT, sizeMs = 10_000, before = (values) => values, beside, onPoison } = version;
  const definition = definePipeline('p', (from) => {
    const values = from(numbers);
    const windows = before(values).window({ tumbling: { sizeMs } }, { early: true });
    const results = windows.aggregate(unchecked<typeof BOTH>(rules));
    results.keep({ name: 'windows', historyMs: 86_400_000 });
    beside?.(results, values);
  });
  const pipelines = onPoison === undefined ? [definition] : [definition, { name: 'p', handling: { onPoison } }];
  const app = await site.deploy(definition, { ...ONE, pipelines });
  if (events.length > 0) await app.publish(numbers, events);
  await app.catchUp('p');
  return app;
}

/** The seconds, the count and the sum of each window. */
async function windowsOf(app: Runtime): Promise<readonly string[]> {
  const secondOf = (time: string): number => (Date.parse(time) - START_MS) / 1000;
  const results = await app.historyOf<Result & { start: string; end: string; partial?: true }>('p/windows', 'a');
  return results.map(
    ({ start, end, n, sum, partial }) => `${secondOf(start)}-${secondOf(end)}: ${n} ${sum ?? '-'}${partial ? '?' : ''}`,
  );
}

async function findingsOf(app: Runtime): Promise<string> {
  const found = (await app.status()).findings?.filter(({ code }) => code === 'lacks-past') ?? [];
  return found.map(({ detail, advice }) => `${detail}. ${advice}`).join();
}

const MARKED = ['0-10: 1 -?', '10-20: 1 -?', '20-30: 1 -?'];
const WHOLE = ['0-10: 1 1', '10-20: 1 2', '20-30: 1 4'];

t('an added aggregate gets the past, while no other table changes and no tap is called again', async () => {
  let [factor, taps] = [1, 0];
  const version: Version = {
    before: (values) => values.tap(() => void taps++),
    beside: (_, values) => values.scan((sum, value) => sum + factor * value, 0).keep({ name: 'other' }),
  };
  await deploy(version, ...EVENTS);
  factor = 100;
  let app = await deploy({ ...version, rules: BOTH });
  assert.equal([await windowsOf(app), await valuesOf(app, 'p/other'), taps], [WHOLE, { a: 7 }, 3]);
  site.lines.length = 0;
  app = await deploy({ ...version, rules: BOTH }, at(22, 'a', 8), at(2, 'a', 16));
  assert.equal([await windowsOf(app), await findingsOf(app)], [['0-10: 2 17', '10-20: 1 2', '20-30: 2 12'], '']);
  assert.not.match(site.lines.join('\n'), 'backfill');
});

t('windows of a new size replace those of the old one', async () => {
  await deploy({}, ...EVENTS);
  assert.equal(await windowsOf(await deploy({ sizeMs: 20_000 }, at(31, 'a', 8))), ['0-20: 2 -', '20-40: 2 -']);
});

t('a step that also writes to a topic waits for the command, which the finding names after each start', async () => {
  const beside: Version['beside'] = (results) => results.to('out');
  await deploy({ beside }, ...EVENTS);
  await deploy({ beside, rules: BOTH });
  const app = await deploy({ beside, rules: BOTH });
  assert.equal(await windowsOf(app), MARKED);
  assert.match(await findingsOf(app), /^p\/windows .* results in topic out.* events backfill p\/windows`/);
  await app.backfill('p/windows');
  await app.catchUp('p');
  assert.equal([await windowsOf(app), await findingsOf(app)], [WHOLE, '']);
});

t('it waits behind mapAsync, and then starts with the deploy that removes that step', async () => {
  await deploy({ before: afterCall }, ...EVENTS);
  const app = await deploy({ before: afterCall, rules: BOTH });
  assert.equal(await windowsOf(app), MARKED);
  assert.match(await findingsOf(app), 'step mapAsync again');
  assert.equal(await windowsOf(await deploy({ rules: BOTH })), WHOLE);
});

t('it brings back no erased key', async () => {
  const before: Version['before'] = (values) => values.keyBy(() => 'a');
  await (await deploy({ before }, at(1, 'b', 1))).erase('a', { topics: [] });
  const app = await deploy({ before, rules: BOTH });
  assert.equal([await windowsOf(app), await findingsOf(app)], [[], '']);
});

t('it waits if you have imported values, which may have no events, until a reprocess has deleted them', async () => {
  const before = await deploy({}, ...EVENTS);
  for await (const { state } of before.states('p/windows', { raw: true, prefix: 'a' }))
    await before.setState('p/windows', 'imported', { state }, { raw: true });
  const app = await deploy({ rules: BOTH });
  assert.equal(Object.keys(await valuesOf(app, 'p/windows')), ['a', 'imported']);
  assert.match(await findingsOf(app), 'you have imported values');
  await app.reprocess('p');
  await app.catchUp('p');
  assert.equal(await windowsOf(await deploy({ rules: BOTH, sizeMs: 20_000 })), ['0-20: 2 3', '20-40: 1 4']);
});

t('it waits if you have deleted a key, which only the command brings back', async () => {
  await (await deploy({}, ...EVENTS, at(21, 'b', 1))).setState('p/windows', 'b', { state: null });
  const app = await deploy({ rules: BOTH });
  assert.equal([Object.keys(await valuesOf(app, 'p/windows')), await windowsOf(app)], [['a'], MARKED]);
  assert.match(await findingsOf(app), /you have deleted a key .* events backfill p\/windows`/);
  await app.backfill('p/windows');
  await app.catchUp('p');
  assert.equal([Object.keys(await valuesOf(app, 'p/windows')), await findingsOf(app)], [['a', 'b'], '']);
});

t('it waits if you have deleted a window of a history', async () => {
  const name = [0, 10_000].map((ms) => new Date(START_MS + ms).toISOString()).join('/');
  await (await deploy({}, ...EVENTS)).setState('p/windows', 'a', { entries: { [name]: null } });
  assert.equal(await windowsOf(await deploy({ rules: BOTH })), MARKED.slice(1));
});

t('it leaves a value that you have set, and waits for no deletion that was refused or in another table', async () => {
  const beside: Version['beside'] = (_, values) => values.keep({ name: 'other' });
  const before = await deploy({ beside }, ...EVENTS, at(21, 'b', 1));
  await before.setState('p/windows', 'b', { state: 'mine' });
  await before.setState('p/other', 'a', { state: null });
  await assert.rejects(before.setState('p/windows', 'a', { state: null }, { ifState: 0 }), /differs from ifState/);
  const app = await deploy({ beside, rules: BOTH });
  assert.equal(
    [await windowsOf(app), await app.stateOf('p/windows', 'b'), await valuesOf(app, 'p/other')],
    [WHOLE, 'mine', { b: 1 }],
  );
});

for (const policy of [{}, { onPoison: 'skip' } as const])
  t(`an old event that fails in the new aggregate costs no value: ${JSON.stringify(policy)}`, async () => {
    const of = (value: number) => (value === 2 ? assert.unreachable('it has no such field') : value);
    await deploy(policy, ...EVENTS);
    const beside: Version['beside'] = (_, values) => values.scan(add, 0).keep({ name: 'added' });
    const app = await deploy({ ...policy, beside, rules: { ...COUNT, sum: { by: 'sum', of } } });
    assert.equal([await windowsOf(app), await valuesOf(app, 'p/added')], [MARKED, { a: 7 }]);
    assert.match(await findingsOf(app), /^p\/windows .*it has no such field.*--skip-failed/);
  });

t('it waits while a result of the old options is a dead letter', async () => {
  let isBroken = true;
  const checked = ({ n }: Result) => (isBroken ? assert.unreachable('broken') : n) as number;
  const definitionOf = (sizeMs: number) =>
    definePipeline('p', (from) =>
      from(numbers).window({ tumbling: { sizeMs } }).aggregate(COUNT).map(checked).scan(add, 0).keep(),
    );
  let app = await site.deploy(definitionOf(10_000), ONE);
  await app.publish(numbers, [at(1, 'a', 1), at(21, 'b', 1)]);
  await app.catchUp('p');
  isBroken = false;
  app = await site.deploy(definitionOf(20_000), ONE);
  await app.catchUp('p');
  assert.match(await findingsOf(app), 'an earlier result is a dead letter');
  await app.redrive('p');
  app = await site.deploy(definitionOf(20_000), ONE);
  await app.catchUp('p');
  assert.equal([await valuesOf(app, 'p'), await app.countStates('p', { by: 'partial' })], [{ a: 1 }, {}]);
});

t('a window whose events are gone keeps its count and its mark, and the others become whole', async () => {
  await removeUpTo(await deploy({}, at(0, 'a', 0), ...EVENTS), [1]);
  const app = await deploy({ rules: BOTH });
  assert.equal([await windowsOf(app), await findingsOf(app)], [['0-10: 2 -?', ...WHOLE.slice(1)], '']);
});

t('so they do in a table that was added after those events were gone', async () => {
  const app = await site.deploy(
    definePipeline('p', (from) => from(numbers).scan(add, 0).keep()),
    ONE,
  );
  await app.publish(numbers, [at(0, 'a', 0), ...EVENTS]);
  await app.catchUp('p');
  await removeUpTo(app, [1]);
  await deploy({});
  assert.equal(await windowsOf(await deploy({ rules: BOTH })), ['0-10: 1 1?', ...WHOLE.slice(1)]);
});

t('behind a total whose events are gone, all values stay', async () => {
  const before: Version['before'] = (values) => values.scan(add, 0);
  await removeUpTo(await deploy({ before, rules: SUM }, ...EVENTS), [1]);
  const app = await deploy({ before, rules: BOTH });
  const sums = (await app.historyOf<Result>('p/windows', 'a')).map(({ sum }) => sum);
  assert.equal(sums, [1, 3, 7]);
  assert.match(await findingsOf(app), 'step scan needs events that its input no longer has');
});

t.run();
