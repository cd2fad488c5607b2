/** What `list` and `counts` return for each phase, and what that costs (E403). */

import { NonRetryableError } from '../../../../core/hooks/index.ts';
import { PHASES } from '../../../../plugins/runs/run-state.ts';
import {
  defineJob,
  defineWorkflow,
  type ListOptions,
  type RunPlugin,
  type RunsHandle,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { countReads } from '../../../support/read-counts.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, lists');
const HOUR = 3_600_000;
const READS_MAX = 100;
/** A list that reads any one group of runs goes beyond `READS_MAX`. */
const MANY = 110;

let topology: TestTopology;
let reads: ReturnType<typeof countReads>;
t.before.each(() => {
  reads = countReads();
});
t.after.each(async () => {
  reads.restore();
  await topology.close();
});

async function work(data: unknown, { signal }: { readonly signal: AbortSignal }): Promise<void> {
  if (data === 'bad') throw new NonRetryableError('declined');
  if (data === 'down') throw new Error('down');
  if (data === 'slow') await topology.clock.wait(5 * HOUR, signal);
}
const retry = { attempts: 2, delayMs: HOUR, maxDelayMs: HOUR, timeoutMs: 10 * HOUR };
const settings = { name: 'w', concurrency: MANY, retry };
const job = defineJob({ ...settings, run: ({ data }, context) => work(data, context) });
const flow = defineWorkflow({
  ...settings,
  version: 1,
  async run({ data }, { step, waitFor }) {
    if (data === 'ask') await waitFor('approved');
    await step('work', (context) => work(data, context), { abortOnCancel: true });
  },
});
const other = defineJob({ name: 'other', retry, run: ({ data }, context) => work(data, context) });

async function open(definition: RunPlugin): Promise<RunsHandle> {
  topology = await testTopology({ handlers: [definition, other] });
  return runsOf(topology, definition);
}

async function startMany(prefix: string, data: string, attributes = {}, count = MANY): Promise<void> {
  const eventAt = (_: unknown, at: number) => ({ type: 'start', partitionkey: prefix + at, data, ...attributes });
  await topology.publish('w', Array.from({ length: count }, eventAt));
}

async function keysOf(runs: RunsHandle, options: ListOptions, limit = Infinity): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of runs.list(options)) if (keys.push(key) === limit) break;
  return keys;
}

/** A list without a phase uses no index of phases, so it is the measure for those with one. */
async function assertListsAgree(runs: RunsHandle): Promise<void> {
  const all = await collect(runs.list());
  const counts = await runs.counts({ by: 'phase' });
  for (const phase of PHASES) {
    const keys = all.filter(({ run }) => run.phase === phase).map(({ key }) => key);
    assert.equal([phase, await keysOf(runs, { phase }), counts[phase]], [phase, keys, keys.length]);
    assert.equal(await keysOf(runs, { phase, reverse: true }), keys.reverse());
  }
}

for (const [kind, definition] of Object.entries({ job, workflow: flow })) {
  t(`the first 20 ${kind}s of any phase cost at most 100 reads, and their counts cost one status`, async () => {
    const runs = await open(definition);
    await startMany('a/', 'down');
    await startMany('b/', 'ask');
    await startMany('c/', 'bad', {}, 2);
    await startMany('d/', 'slow', {}, 2 * MANY);
    await startMany('e/', 'later', { workflowdelayms: String(HOUR) });
    const counting = await reads.during(async () => {
      const { waiting, delayed, running } = await runs.counts({ by: 'phase' });
      assert.equal([waiting, delayed, running], [MANY, 2 * MANY, MANY]);
    });
    assert.equal(counting, { runs: 0, statuses: 1 });
    for (const phase of PHASES) {
      for (const reverse of [false, true]) {
        let keys: string[] = [];
        const cost = await reads.during(async () => (keys = await keysOf(runs, { phase, reverse }, 20)));
        assert.ok(keys.length <= cost.runs && cost.runs <= READS_MAX, `${phase}: ${cost.runs} reads`);
      }
    }
    await assertListsAgree(runs);
  });

  t(`a ${kind} whose delay is over counts only as waiting, also before its timer is handled`, async () => {
    const runs = await open(definition);
    await startMany('due/', 'ok', { workflowdelayms: String(HOUR) });
    await runs.start('ok', { delayMs: 3 * HOUR });
    await topology.pause('w');
    await topology.advance(2 * HOUR);
    const { waiting, delayed } = await runs.counts();
    assert.equal({ waiting, delayed }, { waiting: MANY, delayed: 1 });
    await assertListsAgree(runs);
  });

  t(`a ${kind} whose backoff ends in a pause counts as waiting`, async () => {
    const runs = await open(definition);
    await runs.start('down');
    await topology.pause('w');
    await topology.advance(2 * HOUR);
    await assertListsAgree(runs);
  });
}

t('the lists follow workflows through parallel steps, children, holds, cancels and undos', async () => {
  const runs = await open(
    defineWorkflow({
      ...settings,
      concurrency: 3,
      version: 1,
      async run({ data }, { step, sleep, child }) {
        await step('book', () => {}, { undo: (_, context) => work(data, context) });
        await Promise.all([sleep('nap', HOUR), step('work', (context) => work(data, context))]);
        await child('ship', other, 'slow');
      },
    }),
  );
  for (const data of ['ok', 'down', 'bad', 'slow']) await startMany(`${data}/`, data, {}, 2);
  const seen = new Set<unknown>();
  for (let round = 0; round < 16; round++) {
    if (round === 3) for (const data of ['ok', 'down', 'slow']) await runs.cancel(`${data}/0`);
    if (round === 5) await runs.pause();
    if (round === 6) await runs.retry({});
    if (round === 8) await runs.resume();
    await assertListsAgree(runs);
    for await (const { run } of runs.list()) seen.add(run.phase);
    await topology.advance(0.7 * HOUR);
  }
  assert.equal(
    PHASES.filter((phase) => !seen.has(phase) && phase !== 'failed'),
    [],
  );
});

t('a large run is suspended also if it no longer shows the wait', async () => {
  const runs = await open(
    defineWorkflow({
      name: 'w',
      version: 1,
      async run(_, { step, waitFor }) {
        await Promise.all([waitFor('approved'), step('large', () => 'x'.repeat(300_000))]);
      },
    }),
  );
  const { key } = await runs.start();
  assert.is((await runs.get(key))?.phase, 'suspended');
  await assertListsAgree(runs);
});

t('in reverse, generated keys come newest first, and after and prefix still apply', async () => {
  const runs = await open(job);
  const keys: string[] = [];
  for (const data of [1, 2, 3]) keys.unshift((await runs.start(data)).key);
  assert.equal(await keysOf(runs, { reverse: true }), keys);
  await startMany('z/', 'ok', {}, 4);
  assert.equal(await keysOf(runs, { reverse: true, prefix: 'z/', after: 'z/2', status: 'done' }), ['z/1', 'z/0']);
  await assert.rejects(keysOf(runs, unchecked({ reverse: 'yes' })), /true or false for reverse/);
});

t.run();
