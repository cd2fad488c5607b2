/** Entries, labels and views, as a handler's own tests see them. */

import { defineHandler, type Plugin } from '../../../../core/hooks/define.ts';
import { type TestTopology, testTopology } from '../../../../runtime/testing/test-topology.ts';
import { collect } from '../../../support/collect.ts';
import { range } from '../../../support/handler-rig.ts';
import entriesHandler from '../../../support/plugins/entries-handler.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('runtime/pipelines/entries and labels');
let app: TestTopology;
t.after.each(() => app.close());

async function open(use: Plugin = entriesHandler, more: object = {}, settings: object = {}): Promise<void> {
  const handler = { use, retry: { attempts: 1 }, ...settings };
  app = await testTopology({ propagator: 'log', pipelines: [{ name: 'p', topic: 'in', handler }], ...more });
}

const change = (data: unknown, partitionkey = 'ada') => app.request('in', { type: 'change', partitionkey, data });
const names = async (options = {}, key = 'ada') =>
  (await collect(app.entries('p', key, options))).map(({ name }) => name);
const keys = async (options = {}) => (await collect(app.states('p', options))).map(({ key }) => key);
const many = (count: number, prefix: string) =>
  Object.fromEntries(range(count, (at) => prefix + at).map((name) => [name, name]));
/** The keys of the records that compaction would keep. */
const stored = () =>
  [...new Map(app.events('p.state').map(({ event }) => [event.partitionkey, event.data]))]
    .filter(([, data]) => data !== undefined)
    .map(([key]) => key);

t('a call reads the earlier results of its key, committed or not', async () => {
  await open();
  await change({ entries: { a: 1, b: 2, c: 3 } });
  const changes = [{ a: null, d: 0 }, null, { b: false }, null, { e: '' }, {}];
  const replies = await Promise.all(changes.map((entries) => change({ entries })));
  assert.equal(
    replies,
    ['abc', 'bcd', '', 'b', '', 'e'].map((found) => ({ names: [...found], labels: {} })),
  );
  assert.equal(await collect(app.entries('p', 'ada')), [{ name: 'e', value: '' }]);
});

t('entries are listed by prefix, after a name and in reverse, and keys keep theirs apart', async () => {
  await open();
  await change({ entries: { 'a/1': 1, 'a/2': 2, 'a/3': 3, a0: 4, ['__proto__']: 5, '😀\n': 6 } });
  await change({ entries: { 'a/4': 1 } }, 'ada"/0');
  assert.equal(await names(), ['__proto__', 'a/1', 'a/2', 'a/3', 'a0', '😀\n']);
  assert.equal(await names({ prefix: 'a/', after: 'a/1' }), ['a/2', 'a/3']);
  assert.equal(await names({ prefix: 'a/', after: 'a/3', reverse: true, limit: 1 }), ['a/2']);
  assert.equal(await keys(), ['ada', 'ada"/0']);
});

t(
  'a commit writes only what changes, and deleting more entries than a transaction holds leaves no record',
  async () => {
    await open();
    for (const prefix of 'abc') await app.setState('p', 'ada', { entries: many(1500, prefix) });
    assert.is((await names({ reverse: true })).length, 4500);
    const { length } = app.events('p.state');
    await change({ entries: { a1: 'new' } });
    assert.is(app.events('p.state').length, length + 1);
    await change({ entries: null });
    await app.advance(0);
    assert.equal([await names(), await keys(), stored()], [[], [], []]);
  },
);

t('a result beyond a limit fails with the reason, and leaves its key as it was', async () => {
  const large = 'x'.repeat(4_400_000);
  const cases: [object, RegExp][] = [
    [{ entries: { a: '€'.repeat(1_500_000) } }, /entry "a" takes 4500002 bytes/],
    [{ entries: { a: large, b: large, c: large, d: large } }, /16000000 bytes/],
    [{ entries: many(3001, 'n') }, /3000 at once/],
    [{ entries: { '': 1 } }, /1 to 1024 characters/],
    [{ entries: { '\ud800': 1 } }, /surrogate/],
    [{ entries: new Map([['a', 1]]) }, /expected an object/],
    [{ entries: { a: Number.NaN } }, /NaN/],
    [{ labels: many(9, 'n') }, /may have 8/],
    [{ labels: { a: 1 } }, /labels.a: expected a string/],
    [{ labels: { a: 'x'.repeat(257) } }, /256 characters/],
  ];
  await open(
    defineHandler({
      name: 'h',
      entries: true,
      labels: true,
      create: () => ({ handle: ({ data }) => ({ state: 1, entries: { z: 1 }, ...cases[Number(data)]?.[0] }) }),
    }),
  );
  for (const [at, [, message]] of cases.entries()) await assert.rejects(() => change(at), message);
  assert.equal(await keys(), []);
});

t('the entries of a refused commit are gone for the next event', async () => {
  await open();
  const refused = change({ entries: { a: 1 }, events: [{ topic: 'missing', event: { type: 'x' } }] });
  const [, next] = await Promise.all([assert.rejects(() => refused, /missing/), change({})]);
  assert.equal(next, { names: [], labels: {} });
});

t('entries in memory count towards stateMiB', async () => {
  await open(entriesHandler, { propagator: 'memory' }, { stateMiB: 1 });
  const set = (name: string) => change({ entries: { [name]: 'x'.repeat(600_000) } });
  await set('a');
  await assert.rejects(() => set('b'), /stateMiB/);
  await change({ entries: null });
  await set('b');
});

t('labels replace each other, stay without the field, and are listed and counted', async () => {
  await open();
  await change({ labels: { status: 'open', plan: 'pro' } }, 'eu/ada');
  await change({ labels: { status: 'failed', problem: 'card', plan: 'pro' } }, 'eu/bob');
  await change({ state: [{ status: 'open' }, 17], labels: { status: 'failed' } }, 'us/cy');
  await change({ state: null }, 'us/cy');
  assert.equal(await app.countStates('p', { by: 'status' }), { failed: 2, open: 1 });
  assert.equal(await app.countStates('p', { by: 'status', prefix: 'eu/' }), { failed: 1, open: 1 });
  assert.equal(await keys({ where: { status: 'failed' }, after: 'eu/bob' }), ['us/cy']);
  assert.equal(await keys({ where: { plan: 'pro', status: 'failed' }, limit: 1 }), ['eu/bob']);
  assert.equal([await keys({ where: { problem: true } }), app.status().pipelines[0]?.problemKeys], [['eu/bob'], 1]);
  await assert.rejects(() => keys({ where: { status: undefined } }), /where: expected/);
  await app.setState('p', 'eu/bob', { labels: { status: 'open' } });
  assert.equal(await change({ labels: null }, 'us/cy'), { names: [], labels: { status: 'failed' } });
  assert.equal(await app.countStates('p', { by: 'status' }), { open: 2 });
  assert.equal([await keys(), app.status().pipelines[0]?.problemKeys], [['eu/ada', 'eu/bob'], undefined]);
});

t('without their declaration, entries and labels are ignored or refused, with advice', async () => {
  await open(
    defineHandler({
      name: 'old',
      state: true,
      create: () => ({
        handle: async ({ data }, { entries }) => (data ?? { state: await entries.list() }) as object,
      }),
    }),
  );
  await assert.rejects(() => change({ state: 1, labels: { a: 'b' } }), /declare labels: true/);
  await assert.rejects(() => change({ state: 1, entries: { a: 1 } }), /declare entries: true/);
  assert.equal(await collect(app.states('p')), []);
  await assert.rejects(() => change(null), /declare entries: true/);
  await assert.rejects(() => app.setState('p', 'ada', { entries: { a: 1 } }), /declare entries: true/);
});

t('a view shows state and entries as one value, and takes one', async () => {
  await open(
    defineHandler({
      name: 'lines',
      entries: true,
      view: {
        show: (title, { entries }) => [title, entries.get('body')],
        store: (shown) =>
          Array.isArray(shown) ? { state: shown[0], entries: { body: shown[1] } } : { state: null, entries: null },
      },
      create: () => ({ handle: ({ data }) => ({ entries: { body: data } }) }),
    }),
  );
  const seen: unknown[] = [];
  app.stateOf$('p', 'ada').subscribe((state) => seen.push(state));
  await app.setState('p', 'ada', { state: ['a', 1], entries: { more: 1 } }, { ifState: null });
  await change(2);
  await assert.rejects(() => app.setState('p', 'ada', { state: null }, { ifState: ['a', 1] }), /differs/);
  await app.setState('p', 'ada', { state: 'b' }, { ifState: 'a', raw: true });
  assert.equal(
    [await app.stateOf('p', 'ada'), await names()],
    [
      ['b', 2],
      ['body', 'more'],
    ],
  );
  assert.equal(await collect(app.states('p')), [{ key: 'ada', state: ['b', 2], timers: [] }]);
  assert.is((await collect(app.states('p', { raw: true })))[0]?.state, 'b');
  await app.setState('p', 'ada', { state: null }, { ifState: ['b', 2] });
  assert.equal([seen, await keys()], [[undefined, ['a', 1], ['a', 2], ['b', 2], undefined], []]);
});

t.run();
