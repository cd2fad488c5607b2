/** The rules of `get`, `set`, `watch`, `lock`, `leader` and `members` that need no sockets, in test topologies. */

import { EMPTY, firstValueFrom, map, Subject } from 'rxjs';
import { defineZnode } from '../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../plugins/workflow/index.ts';
import { untilAborted } from '../../runtime/kit/race-abort.ts';
import { MapZnodes } from '../../runtime/testing/map-znodes.ts';
import { type TestTopology, testTopology } from '../../runtime/testing/test-topology.ts';
import { ASYNC_PAYMENT, PAYMENT } from '../support/schemas.ts';
import { assert, suite } from '../support/suite.ts';
import { sale } from './flag-reader.ts';

const t = suite('scenario/coordination rules');
const opened: TestTopology[] = [];
t.after.each(async () => {
  for (const topology of opened.splice(0)) await topology.close();
});

async function open(options: Parameters<typeof testTopology>[0] = {}): Promise<TestTopology> {
  const topology = await testTopology(options);
  opened.push(topology);
  return topology;
}

t('defineZnode refuses a wrong path, schema or default at once', () => {
  assert.throws(() => defineZnode('flags', PAYMENT), /invalid znode path "flags": a path must start with \//);
  assert.throws(() => defineZnode('/a', JSON.parse('{}')), /expected a Standard Schema/);
  assert.throws(() => defineZnode('/a', PAYMENT, JSON.parse('{"default":{}}')), /default of znode \/a is invalid/);
});

for (const [kind, schema] of Object.entries({ synchronous: PAYMENT, asynchronous: ASYNC_PAYMENT })) {
  t(`a znode stores the input of its ${kind} schema, and readers get the output`, async () => {
    const topology = await open();
    const fee = defineZnode('/shop/fees/shipping', schema, { default: { cents: 100 } });
    const seen: number[] = [];
    topology.watch(fee).subscribe(({ euros }) => seen.push(euros));
    assert.equal(await topology.get(fee), { euros: 1 });
    assert.is(await topology.get(defineZnode(fee.path, schema)), undefined);
    assert.equal(await topology.set(fee, { cents: 250 }), { euros: 2.5 });
    assert.equal(await topology.set(fee, ({ euros }) => ({ cents: euros * 200 })), { euros: 5 });
    assert.is(await topology.get(fee.path), '{"cents":500}');
    topology.znodes.remove(fee.path);
    await topology.advance(0);
    assert.equal(seen, [1, 2.5, 5, 1]);
  });
}

t('a member joins with the first value of an observable, updates in place, and leaves if that fails', async () => {
  const topology = await open();
  const [load$, lists, errors] = [new Subject<unknown>(), [] as string[], [] as unknown[]];
  const ids = new Set<string>();
  topology.members('/web').subscribe((all) => {
    lists.push(all.map(({ data }) => data).join());
    for (const { id } of all) ids.add(id);
  });
  topology.members('/web', { as: load$ }).subscribe({ error: (error) => errors.push(error) });
  for (const load of [1, 2, new Set()]) {
    await topology.advance(0);
    load$.next(load);
  }
  await topology.advance(0);
  assert.equal([lists, ids.size], [['', '1', '2', ''], 1]);
  assert.match(String(errors), 'the member of /web is not JSON');
  await assert.rejects(firstValueFrom(topology.members('/web', { as: EMPTY })), /has completed without a value/);
});

t('set refuses what readers could not read, and the paths of the system', async () => {
  const topology = await open();
  const fee = defineZnode('/fee', PAYMENT);
  await assert.rejects(topology.set(sale, { percent: 101 }), /value for znode \/flags\/sale is invalid: value.percent/);
  await assert.rejects(topology.set(fee, { cents: 1, note: new Map() }), /value.note: JSON cannot hold a Map/);
  await assert.rejects(topology.set('/fee', JSON.parse('1')), /expected a string, found number/);
  await assert.rejects(topology.set('/threadkeeper/config', ''), /is reserved/);
  assert.equal([await topology.get(sale.path), await topology.get(fee.path)], [null, null]);
});

t('a value may have the byte order mark and the line end of a file, and an empty one is the default', async () => {
  const topology = await open();
  await topology.set(sale.path, '\ufeff{ "percent": 5 }\r\n');
  assert.equal(await topology.get(sale), { percent: 5 });
  await topology.set(sale.path, '');
  assert.equal(await topology.get(sale), { percent: 0 });
});

t('an invalid value is logged once, readers keep the last good one, and no function starts from it', async () => {
  const topology = await open();
  const seen: number[] = [];
  topology.watch(sale).subscribe(({ percent }) => seen.push(percent));
  await topology.set(sale, { percent: 10 });
  await topology.set(sale.path, '{"percent": 20,}');
  assert.equal([await topology.get(sale), await topology.get(sale)], [{ percent: 10 }, { percent: 10 }]);
  await assert.rejects(
    topology.set(sale, ({ percent }) => ({ percent })),
    /has an invalid value \(it is not JSON.*set a valid one first/,
  );
  await topology.set(sale, { percent: 30 });
  assert.equal(seen, [0, 10, 30]);
  assert.is(topology.lines.filter((line) => line.includes('znode /flags/sale has an invalid value')).length, 1);
});

t('the next topology gets the last good value too, until the znode is deleted', async () => {
  const znodes = new MapZnodes();
  await (await open({ znodes })).set(sale, { percent: 10 });
  znodes.put(sale.path, '{');
  const next = await open({ znodes });
  assert.equal(await next.get(sale), { percent: 10 });
  await next.set(sale, { percent: 20 });
  await next.get(sale);
  znodes.remove(sale.path);
  znodes.put(sale.path, '{');
  assert.equal(await next.get(sale), { percent: 0 });
});

t('a function is called again if another writer was faster', async () => {
  const topology = await open({ znodes: { '/count': '1' } });
  const seen: (string | null)[] = [];
  await topology.set('/count', (count) => {
    if (seen.push(count) === 1) topology.znodes.put('/count', '10');
    return String(Number(count) + 1);
  });
  assert.equal([seen, await topology.get('/count')], [['1', '10'], '11']);
});

t('an error callback gets what an operator throws, and ends the subscription as usual', async () => {
  const topology = await open({ znodes: { '/flag': '{' } });
  const seen: unknown[] = [];
  const values = topology.watch('/flag').pipe(map(({ data }) => JSON.parse(String(data))));
  const subscription = values.subscribe({ next: (value) => seen.push(value), error: ({ name }) => seen.push(name) });
  await topology.advance(0);
  await topology.set('/flag', '1');
  await topology.advance(5000);
  assert.equal([seen, subscription.closed, topology.lines], [['SyntaxError'], true, []]);
});

t('a job, a step and its undo read the current value', async () => {
  const undone: unknown[] = [];
  const job = defineJob({ name: 'job', run: async (_, { get }) => await get(sale) });
  const flow = defineWorkflow({
    name: 'flow',
    version: 1,
    async run(_, { step, waitFor }) {
      const read = await step('read', ({ get }) => get(sale), {
        undo: async (_, { get }) => undone.push(await get(sale)),
      });
      undone.push(read);
      await waitFor('never');
    },
  });
  const topology = await open({ handlers: [job, flow] });
  await topology.set(sale, { percent: 10 });
  await runsOf(topology, job).start(null, { key: 'a' });
  assert.equal(await runsOf(topology, job).result('a'), { percent: 10 });
  await runsOf(topology, flow).start(null, { key: 'a' });
  await topology.set(sale, { percent: 20 });
  await runsOf(topology, flow).cancel('a');
  await topology.advance(0);
  assert.equal([undone[0], undone.at(-1)], [{ percent: 10 }, { percent: 20 }]);
});

t('a wait for a lock ends at its timeout or with its signal, and leaves the line', async () => {
  const topology = await open();
  const holding = new AbortController();
  const held = topology.lock('/lock', ({ signal }) => untilAborted(signal), { signal: holding.signal });
  const leaving = new AbortController();
  const waits = [{ timeoutMs: 0 }, { timeoutMs: 500 }, { signal: leaving.signal }].map((options) =>
    topology.lock('/lock', () => 'ran', options).catch(({ name }: Error) => name),
  );
  const last = topology.lock('/lock', () => 'ran');
  await topology.advance(30_000);
  leaving.abort();
  assert.equal(await Promise.all(waits), ['TimeoutError', 'TimeoutError', 'AbortError']);
  assert.is(topology.lines.filter((line) => line.includes('A lock is not re-entrant')).length, 1);
  holding.abort();
  assert.equal([await held, await last], [undefined, 'ran']);
  await assert.rejects(
    topology.lock('/lock', () => Promise.reject(new Error('failed'))),
    /failed/,
  );
  assert.is(await topology.lock('/lock', () => 'free', { timeoutMs: 0 }), 'free');
});

t('topologies that share their znodes share elections and groups, and a close leaves them', async () => {
  const znodes = new MapZnodes();
  const one = await open({ znodes });
  const other = await open({ znodes, clock: one.clock });
  const log: string[] = [];
  let names: readonly string[] = [];
  for (const [name, topology] of Object.entries({ one, other })) {
    topology.leader('/leader').subscribe((isLeader) => log.push(`${name} ${isLeader}`));
    topology.members('/group', { as: name }).subscribe((all) => (names = all.map(({ data }) => data).sort()));
  }
  await one.advance(0);
  assert.equal(names, ['one', 'other']);
  await one.close();
  await other.advance(0);
  assert.equal([log, names], [['one false', 'other false', 'one true', 'one false', 'other true'], ['other']]);
});

t.run();
