/** What the log says about failures, for each kind of work. */

import { defineHandler } from '../../../../../core/hooks/index.ts';
import { defineJob, defineWorkflow, runsOf } from '../../../../../plugins/workflow/index.ts';
import { testTopology } from '../../../../../runtime/app/testing.ts';
import { LogThrottle } from '../../../../../runtime/kit/log-throttle.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('events/shared/failure-log');

const MINUTE = 60_000;
const REFUSED = 'connect ECONNREFUSED ::1:5432, connect ECONNREFUSED 127.0.0.1:5432';

/** Throws the error that the key names. */
function fail(key: string | null | undefined): never {
  const refused = new AggregateError(REFUSED.split(', ').map((text) => new Error(text)));
  if (key === 'refused') throw refused;
  if (key === 'fetch') throw new TypeError('fetch failed', { cause: refused });
  if (key === 'expired') throw new TypeError('fetch failed', { cause: new Error('the certificate has expired') });
  throw new Error(`no order ${key}`);
}

const common = { name: 'p', retry: { attempts: 1 } };
const RUNS = {
  job: defineJob({ ...common, run: (_, { key }) => fail(key) }),
  'held step': defineWorkflow({ ...common, version: 1, run: (_, { key, step }) => step('work', () => fail(key)) }),
  'failed step': defineWorkflow({
    ...common,
    run: (_, { key, step }) => step('work', () => fail(key), { onExhausted: 'throw' }),
  }),
  'held run': defineWorkflow({ ...common, version: 1, run: async (_, { key }) => fail(key) }),
};
const KINDS = {
  ...RUNS,
  event: defineHandler({ ...common, create: () => ({ handle: ({ partitionkey }) => fail(partitionkey) }) }),
  task: defineHandler({
    ...common,
    tasks: true,
    create: () => ({ handle: () => ({ tasks: { work: {} } }), runTask: ({ key }) => fail(key), onTask() {} }),
  }),
};

for (const [kind, handler] of Object.entries(KINDS)) {
  t(`${kind}: each cause gets a line with its pipeline and key, and repeats are counted`, async () => {
    const topology = await testTopology({ handlers: [handler] });
    const start = async (...keys: string[]) => {
      for (const partitionkey of keys) await topology.publish('p', { type: 'start', partitionkey });
      await topology.advance(1);
    };
    const linesOf = (text: string) => topology.lines.filter((line) => line.includes(text));
    const leftOut = () => linesOf('no order a').map((line) => /\((\d+) lines? like this left out\)$/.exec(line)?.[1]);

    await start('a1', 'a2', 'a3', 'a4', 'refused', 'fetch', 'expired', '404', '500');
    assert.match(linesOf('"refused"').join(), REFUSED);
    assert.match(linesOf('"fetch"').join(), `fetch failed, caused by AggregateError: ${REFUSED}`);
    assert.match(linesOf('"expired"').join(), /^p\b.*fetch failed, caused by the certificate has expired/);
    assert.is(linesOf('no order').length, 3);
    await topology.advance(MINUTE);
    assert.equal(leftOut(), [undefined, '3']);
    await start('a5', 'a6');
    await topology.advance(3 * MINUTE);
    await start('a7', 'a8');
    await topology.close();
    assert.equal(leftOut(), [undefined, '3', '2', undefined, '1']);
  });
}

for (const [kind, handler] of Object.entries(RUNS)) {
  t(`${kind}: a refused connection is stored with its addresses`, async () => {
    const topology = await testTopology({ handlers: [handler] });
    await runsOf(topology, handler).start(null, { key: 'refused' });
    await topology.advance(1);
    const run = await runsOf(topology, handler).get('refused');
    await topology.close();
    assert.match(run?.error ?? '', `AggregateError: ${REFUSED}`);
  });
}

t('a child may wait for days without a warning, and a call without a timeout gets one', async () => {
  const slow = defineWorkflow({ name: 'slow', version: 1, run: (_, { waitFor }) => waitFor('approved') });
  const parent = defineWorkflow({
    name: 'parent',
    version: 1,
    run: (_, { key, child, call }) =>
      key === 'child' ? child('ask', slow, null) : call('ask', 'slow', { type: 'start', partitionkey: 'k' }),
  });
  const topology = await testTopology({ handlers: [slow, parent] });
  const warningsAfter = async (key: string) => {
    await runsOf(topology, parent).start(null, { key });
    await topology.advance(50 * 60 * MINUTE);
    return topology.lines.filter((line) => line.includes('has waited')).join();
  };
  assert.is(await warningsAfter('child'), '');
  assert.match(await warningsAfter('call'), 'call "ask" of run "call" has waited for pipeline slow');
  await topology.close();
});

t('many different causes neither flood the log nor hide another kind of line, and all are counted', () => {
  const closing = new AbortController();
  const throttle = new LogThrottle({ elapsedMs: () => 0, signal: closing.signal });
  const lines: string[] = [];
  const offer = (kind: string, cause: string) => throttle.offer(kind, cause, (summary) => lines.push(kind + summary));
  for (let n = 0; n < 5000; n += 1) offer('retried', `cause ${n}`);
  offer('failed', 'cause');
  assert.equal([lines.length, lines.at(-1)], [102, 'failed']);
  for (let n = 0; n < 5000; n += 1) offer(`kind ${n}`, 'cause');
  closing.abort();
  assert.equal(lines.slice(201), [
    'retried (4899 lines like this left out)',
    'kind 4999 (4901 lines like this left out)',
  ]);
});

t.run();
