/** What the handle reads of jobs and workflows, also while their events are not handled. */

import {
  defineHandler,
  defineZnode,
  fields,
  NonRetryableError,
  number,
  type StandardSchema,
} from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type RunChange,
  type RunPlugin,
  type RunsHandle,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { eventually } from '../../../support/eventually.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, reads');
const MINUTE = 60_000;
const WORK_MS = 10_000;
const k = { key: 'k' };
const flag = defineZnode('/flag', fields({ n: number() }), { default: { n: 7 } });

let topology: TestTopology;
let calls: unknown[];
let isDown: boolean;
t.before.each(() => {
  [calls, isDown] = [[], false];
});
t.after.each(() => topology.close());

async function work(data: unknown, { signal, write }: { signal: AbortSignal; write(data: unknown): unknown }) {
  calls.push(data);
  await write(data);
  await topology.clock.wait(WORK_MS, signal);
  if (data === 'bad') throw Object.assign(new NonRetryableError('declined'), { code: 'CARD' });
  if (isDown) throw new Error('down');
  return data;
}
const settings = { name: 'w', concurrency: 1, retry: { attempts: 2, delayMs: 10 * MINUTE, maxDelayMs: 10 * MINUTE } };
const job = defineJob({ ...settings, run: ({ data }, context) => work(data, context) });
const flow = defineWorkflow({
  ...settings,
  version: 1,
  restart: true,
  async run({ data }, { step, waitFor }) {
    if (data === 'ask') await waitFor('approved');
    return await step('work', (context) => work(data, context), { abortOnCancel: true });
  },
});

async function open(definition: RunPlugin, propagator = 'log'): Promise<RunsHandle> {
  topology = await testTopology({ propagator, handlers: [definition] });
  return runsOf(topology, definition);
}
const failure = (promise: Promise<unknown>) => promise.then(() => 'no failure', String);
const typesOf = (runs: RunsHandle, options = {}) => {
  const seen: string[] = [];
  runs.stream('k', options).subscribe(({ type, data }) => seen.push(data === null ? type : `${type} ${data}`));
  return seen;
};

for (const [kind, definition] of Object.entries({ job, workflow: flow })) {
  for (const propagator of ['log', 'memory'])
    t(`over ${propagator}, get, result and stream of a ${kind} reflect a start that is not read`, async () => {
      const runs = await open(definition, propagator);
      await runs.start('first', k);
      await runs.result('k');
      await topology.pause('w');
      // The pull that was waiting takes this one.
      await runs.start('other', { delayMs: 100 * MINUTE });
      assert.is(await runs.result('k', { timeoutMs: -1 }), 'first');
      await runs.start('second', k);
      const [early, seen] = [await runs.get('k'), typesOf(runs)];
      assert.equal(
        [early?.status, early?.phase, early?.event?.data, early?.result],
        ['running', 'waiting', 'second', undefined],
      );
      assert.match(await failure(runs.result('k', { timeoutMs: MINUTE })), /has not ended within 60000 ms$/);
      await topology.resume('w');
      assert.equal([await runs.result('k'), (await runs.get('k'))?.id], ['second', early?.id]);
      await topology.advance(0);
      assert.equal(seen, ['data second', 'end done', 'ended done']);
    });

  t(`reads of a ${kind} write nothing`, async () => {
    const runs = await open(definition);
    await runs.start('one', k);
    await runs.result('k');
    const written = () => ['w', 'w.state'].map((topic) => topology.events(topic).length);
    const before = written();
    runs.get$('k').subscribe();
    typesOf(runs);
    await Promise.all([runs.get('k'), runs.result('k'), collect(runs.list()), runs.counts({ by: 'phase' })]);
    await topology.advance(MINUTE);
    assert.equal(written(), before);
  });

  t(`a ${kind} that is cancelled behind a backlog never begins, also after a restart`, async () => {
    const runs = await open(definition);
    await runs.pause();
    await runs.start('unwanted', k);
    await topology.pause('w');
    const delayed = { type: 'start', workflowdelayms: String(100 * MINUTE) };
    await topology.publish(
      'w',
      Array.from({ length: 20 }, (_, n) => ({ ...delayed, partitionkey: `bulk/${n}` })),
    );
    await runs.cancel('k');
    const { status, undoing } = (await runs.get('k')) ?? {};
    assert.is(undoing ?? status, 'cancelled');
    await topology.close();
    topology = await testTopology({ handlers: [definition], znodes: topology.znodes, clock: topology.clock, seed: 2 });
    await topology.resume('w');
    const again = runsOf(topology, definition);
    assert.equal([calls, (await again.get('k'))?.status], [[], 'cancelled']);
    await again.start('wanted', k);
    assert.is(await again.result('k'), 'wanted');
  });

  t(`get$ follows the phases of a ${kind}, and changes$ has each failed attempt and each end`, async () => {
    const runs = await open(definition);
    const [phases, changes]: [unknown[], RunChange[]] = [[], []];
    await runs.start('earlier');
    runs.get$('k').subscribe((run) => phases.at(-1) !== run?.phase && phases.push(run?.phase));
    runs.changes$.subscribe((change) => change.key === 'k' && changes.push(change));
    await runs.start('one', { ...k, delayMs: 1000 });
    await topology.advance(1.5 * WORK_MS);
    isDown = true;
    await topology.advance(MINUTE);
    isDown = false;
    await runs.result('k');
    await topology.advance(0);
    assert.equal(phases, ['delayed', 'waiting', 'running', 'delayed', 'running', 'done']);
    assert.equal(changes, [
      { key: 'k', phase: 'delayed', attempt: 1, error: 'down' },
      { key: 'k', phase: 'done', attempt: 2 },
    ]);
  });

  t(`result rejects with the error of a failed ${kind} as its cause`, async () => {
    const runs = await open(definition);
    await runs.start('bad', k);
    const error = await runs.result('k').catch((error: unknown) => error);
    const { reason, cause } = unchecked<{ reason: string; cause: Error & { code: string } }>(error);
    assert.equal([reason, cause.code, cause instanceof Error], ['failed', 'CARD', true]);
    assert.match(cause.message, /declined/);
  });

  t(`a ${kind} that a later start has replaced still reaches its caller and changes$`, async () => {
    const runs = await open(definition);
    const changes: string[] = [];
    runs.changes$.subscribe(({ phase }) => changes.push(phase));
    await runs.start('first', k);
    const { value } = await topology.peekUntil('w', 'k', { type: 'result' }, { waitMs: 0 });
    await runs.cancel('k', { keepRunning: kind === 'job' });
    await runs.start('second', k);
    assert.is(await runs.result('k'), 'second');
    // As a caller that has lost its connection.
    const { wanted } = unchecked<{ wanted: unknown }>(value);
    const { status } = unchecked<{ status: string }>(await topology.peek('w', 'k', { type: 'result', wanted }));
    const first = kind === 'job' ? 'done' : 'cancelled';
    assert.equal([status, changes], [first, [first, 'done']]);
  });

  t(`a caller that waits for a ${kind} learns that its key is erased`, async () => {
    const runs = await open(definition);
    await runs.start(1, { ...k, delayMs: 100 * MINUTE });
    void topology.clock.wait(MINUTE, new AbortController().signal).then(() => topology.erase('k'));
    assert.match(await failure(runs.result('k')), /RequestError.*is cancelled: its key was erased/);
  });

  t(`start of a ${kind} refuses data or a key that could never run`, async () => {
    const runs = await open(definition);
    assert.match(await failure(runs.start('x'.repeat(4_500_000))), /RangeError: start needs data of up to/);
    assert.match(await failure(runs.start(1, { key: 'k'.repeat(65_537) })), /RangeError: start needs a key of up to/);
    assert.equal(topology.events('w'), []);
  });

  t(`a ${kind} whose key is not valid Unicode has its result`, async () => {
    const runs = await open(definition);
    const { key } = await runs.start(1, { key: 'cut \ud83d' });
    assert.equal([await runs.result(key), (await runs.get(key))?.phase], [1, 'done']);
  });
}

for (const [kind, definition] of Object.entries({ job, workflow: flow }))
  t(
    `a caller whose start is dropped before it is handled does not get the result of the key's earlier ${kind}`,
    async () => {
      const runs = await open(definition);
      await runs.start('first', k);
      await runs.result('k');
      await topology.pause('w');
      await runs.start('second', k);
      const dropping = topology.clock.wait(MINUTE, new AbortController().signal).then(async () => {
        await topology.cancel('w', k);
        await topology.resume('w');
      });
      const [found] = await Promise.all([failure(runs.result('k')), dropping]);
      assert.match(found, /RequestError.*its start was cancelled/);
    },
  );

t(
  'a request that is refused after a start does not take the result from its caller, and can be sent again',
  async () => {
    const runs = await open(flow);
    const request = () => topology.request('w', { type: 'start', id: 'same', partitionkey: 'k', data: 'other' });
    await topology.pause('w');
    await runs.start('first', k);
    const refused = failure(request());
    const resuming = topology.clock.wait(1000, new AbortController().signal).then(() => topology.resume('w'));
    await eventually(() => topology.events('w').length === 2);
    const [result] = await Promise.all([runs.result('k'), resuming]);
    assert.equal([result, await request()], ['first', 'other']);
    assert.match(await refused, /other data/);
  },
);

t("onFailure and a call's undo can read live configuration", async () => {
  const reply = defineHandler({ name: 'bank', create: () => ({ handle: () => ({ reply: 1 }) }) });
  const failing = defineWorkflow({
    name: 'w',
    version: 1,
    async run(_, { call }) {
      await call('pay', 'bank', { type: 'pay' }, { undo: async (_, { get }) => void calls.push((await get(flag)).n) });
      throw new NonRetryableError('no');
    },
    onFailure: async (_, __, { get }) => calls.push((await get(flag)).n),
  });
  const mail = defineJob({
    name: 'mail',
    run: () => Promise.reject(new NonRetryableError('no')),
    onFailure: async (_, __, { get }) => calls.push((await get(flag)).n),
  });
  topology = await testTopology({ propagator: 'log', handlers: [failing, mail, reply] });
  for (const runs of [runsOf(topology, failing), runsOf(topology, mail)]) {
    await runs.start(undefined, k);
    assert.match(await failure(runs.result('k')), /is failed/);
  }
  assert.equal(calls, [7, 7, 7]);
});

t("a job's cancel that is not read ends its result and its stream at once", async () => {
  const runs = await open(job);
  await topology.pause('w');
  await runs.start(1, k);
  await runs.cancel('k');
  const seen = typesOf(runs);
  assert.match(await failure(runs.result('k', { timeoutMs: 0 })), /is cancelled/);
  await topology.advance(0);
  assert.equal(seen, ['ended cancelled']);
});

t('list, counts, cancel and retry take the phases of a workflow', async () => {
  const runs = await open(flow);
  isDown = true;
  await runs.start('held', { key: 'held' });
  await topology.advance(30 * MINUTE);
  isDown = false;
  await runs.start('ask', { key: 'suspended' });
  await runs.start(1, { key: 'delayed', delayMs: 100 * MINUTE });
  for (const key of ['running', 'waiting']) await runs.start(key, { key });
  const phases = ['waiting', 'delayed', 'running', 'suspended', 'held'] as const;
  const ones = Object.fromEntries(phases.map((phase) => [phase, 1]));
  assert.equal(await runs.counts({ by: 'phase' }), { ...ones, done: 0, failed: 0, cancelled: 0 });
  for (const phase of phases)
    assert.equal(
      (await collect(runs.list({ phase }))).map(({ key, run }) => [key, run.phase]),
      [[phase, phase]],
    );
  for (const phase of ['waiting', 'suspended'] as const) assert.is(await runs.cancel({ phase }), 1);
  assert.is(await runs.retry({ phase: 'held' }), 1);
  await topology.advance(10 * MINUTE);
  const ends = await Promise.all(phases.map(async (key) => (await runs.get(key))?.phase));
  assert.equal(ends, ['cancelled', 'delayed', 'done', 'cancelled', 'done']);
  assert.match(await failure(runs.cancel(unchecked({ phase: 'paused' }))), /has no phase paused/);
});

const ON_FAILURES = {
  'no onFailure': {},
  'an onFailure that returns at once': { onFailure: () => {} },
  'a slow onFailure': { onFailure: () => topology.clock.wait(WORK_MS, new AbortController().signal) },
  'an onFailure that fails': { onFailure: () => Promise.reject(new Error('no pager')) },
};

async function changesOfFailingJob(more: object) {
  const run = () => (isDown ? Promise.reject(new Error('down')) : 'sent');
  const runs = await open(defineJob({ ...settings, run, ...more }));
  const changes: string[] = [];
  runs.changes$.subscribe(({ phase, attempt, error }) => changes.push(`${phase} ${attempt} ${error}`));
  isDown = true;
  await runs.start(1, k);
  return { runs, changes };
}

for (const [name, more] of Object.entries(ON_FAILURES))
  t(`changes$ has the last failure of a job with ${name} once, with its attempt`, async () => {
    const { changes } = await changesOfFailingJob(more);
    await topology.advance(200 * MINUTE);
    assert.equal(changes, ['delayed 1 down', 'failed 2 down']);
  });

t('changes$ has the last failure of a job that is retried during its onFailure', async () => {
  let finish: (() => void) | undefined;
  const onFailure = () => new Promise<void>((resolve) => (finish = resolve));
  const { runs, changes } = await changesOfFailingJob({ onFailure, retry: { attempts: 1 } });
  await topology.advance(100);
  isDown = false;
  await runs.retry('k');
  finish?.();
  await topology.advance(MINUTE);
  assert.match(changes.join(), /^(waiting|running) 1 down,done 1 undefined$/);
});

t('changes$ has the failure that ends a workflow once, also if an undo comes between', async () => {
  const runs = await open(
    defineWorkflow({
      ...settings,
      version: 1,
      async run(_, { step }) {
        await step('charge', () => {}, { undo: (_result, { signal }) => topology.clock.wait(WORK_MS, signal) });
        await step('ship', () => Promise.reject(new NonRetryableError('no such street')));
      },
    }),
  );
  const changes: string[] = [];
  runs.changes$.subscribe(({ phase, attempt, error }) => changes.push(`${phase} ${attempt} ${error}`));
  await runs.start(1, k);
  await topology.advance(200 * MINUTE);
  assert.equal(changes, ['failed 1 step "ship" failed: no such street']);
});

t('an open wait shows the match of the deployed code, unless that is large', async () => {
  let match: Record<string, unknown> = { invoice: 17 };
  const runs = await open(
    defineWorkflow({ ...settings, version: 1, run: (_, { waitFor }) => waitFor('paid', { match }) }),
  );
  const shownAfter = async (data: object) => {
    await runs.send('k', 'paid', data);
    await topology.advance(MINUTE);
    const [wait] = (await runs.get('k'))?.steps ?? [];
    return [wait?.status, wait?.match];
  };
  await runs.start(1, k);
  assert.equal(await shownAfter({}), ['pending', { invoice: 17 }]);
  match = { invoice: 'x'.repeat(2000) };
  assert.equal(await shownAfter({}), ['pending', undefined]);
  match = { invoice: 18 };
  assert.equal(await shownAfter({}), ['pending', { invoice: 18 }]);
  assert.equal(await shownAfter(match), ['done', undefined]);
});

t('with holds, a stream says when its run is held and resumes, also to a reader that was away', async () => {
  const runs = await open(flow);
  const changes: string[] = [];
  runs.changes$.subscribe(({ phase, attempt }) => changes.push(`${phase} ${attempt}`));
  isDown = true;
  await runs.start(1, k);
  const [plain, seen] = [typesOf(runs), typesOf(runs, { holds: true })];
  let id = '';
  const first = runs.stream('k', { holds: true }).subscribe((chunk) => (id = chunk.id));
  await topology.advance(30 * MINUTE);
  first.unsubscribe();
  isDown = false;
  await runs.retry('k');
  const request = new Request('http://localhost/', { headers: { 'last-event-id': id } });
  const text = runs.streamResponse('k', request, { holds: true }).text();
  await topology.advance(0);
  await topology.advance(2 * MINUTE);
  const holdsIn = (types: readonly string[]) => types.filter((type) => /^(held|resumed|ended)/.test(type));
  assert.equal([holdsIn(plain), holdsIn(seen)], [['ended done'], ['held', 'resumed', 'ended done']]);
  assert.equal((await text).match(/(?<="type":")(held|resumed|ended)/g), ['resumed', 'ended']);
  assert.equal(changes, ['delayed 1', 'held 2', 'done 1']);
});

t('result says why a start was refused', async () => {
  const input = { '~standard': { version: 1, vendor: 'test', validate: () => ({ issues: [{ message: 'too bad' }] }) } };
  await open(defineWorkflow({ name: 'w', input: unchecked<StandardSchema>(input), run: async () => 1 }));
  const runs = runsOf(topology, flow);
  await runs.start(1, k);
  assert.match(await failure(runs.result('k')), /dead letter: .*too bad/);
});

t.run();
