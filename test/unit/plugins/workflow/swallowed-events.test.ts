/** A wait that has lost a `Promise.race` can take the event of a later wait. Its run is then held before it ends. */

import { NonRetryableError } from '../../../../core/hooks/index.ts';
import { defineWorkflow, type ProvidedContext, runsOf } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, swallowed events');
const HOUR = 3_600_000;
/** Resolves with the approval, or with undefined. */
type Approval = (context: ProvidedContext) => Promise<unknown>;

let topology: TestTopology;
let approval: Approval;
let refunds: number;
t.after.each(() => topology.close());

const flow = defineWorkflow({
  name: 'flow',
  version: 1,
  async run({ data: ending }, context) {
    await context.step('pay', () => {}, { undo: () => ++refunds });
    if (await approval(context)) return 'approved';
    context.emit('notice', 'out', { type: 'expired' });
    if (ending === 'fail') throw new NonRetryableError('expired');
    return 'expired';
  },
});
const CONFIG = { propagator: 'log', topics: { out: {} }, handlers: [flow] };
const runs = () => runsOf(topology, flow);
const seen = async () => [(await runs().get('k'))?.status, refunds, topology.events('out').length];
const helper = async ({ waitFor }: ProvidedContext) => await waitFor('ok');

async function play(given: Approval, ending: 'fail' | 'return', approvedAtHours: readonly number[]): Promise<void> {
  [approval, refunds] = [given, 0];
  topology = await testTopology(CONFIG);
  await runs().start(ending, { key: 'k' });
  for (let hours = 0.5; hours < 5; hours += 1) {
    await topology.advance(HOUR / 2);
    for (const at of approvedAtHours) if (at === hours) await runs().send('k', 'ok', { by: 'bo' });
    await topology.advance(HOUR / 2);
  }
}

const round: Approval = (context) => Promise.race([helper(context), context.sleep('round', HOUR)]);
const twoRounds: Approval = async (context) => (await round(context)) ?? (await round(context));
const OVERLAPPING: Record<string, Approval> = {
  'is still open': twoRounds,
  'has timed out': async (context) => (await round(context)) ?? (await context.waitFor('ok', { timeoutMs: HOUR })),
  'has lost a race of the context': async (context) => {
    await round(context);
    return (await context.race({ ok: () => helper(context), late: () => context.sleep('late', HOUR) })).value;
  },
};
const OTHERS: Record<string, Approval> = {
  'begins after the event': async (context) => {
    await round(context);
    await context.sleep('break', HOUR);
    return await round(context);
  },
  'has another match': async ({ waitFor, sleep }) => {
    await Promise.race([waitFor('ok'), sleep('round', HOUR)]);
    return await waitFor('ok', { match: { by: 'bo' }, timeoutMs: HOUR });
  },
};

for (const [name, given] of Object.entries({ ...OVERLAPPING, ...OTHERS }))
  t(`a run is held before its undo if the later wait ${name}, and a retry lets it fail`, async () => {
    await play(given, 'fail', [1.5]);
    assert.equal(await seen(), ['held', 0, 0]);
    assert.match(topology.lines.join('\n'), /held.*"ok" has taken event.*\(number 2\) got none.*undo: false/);
    await runs().retry('k');
    await topology.advance(1);
    assert.equal(await seen(), ['failed', 1, 1]);
  });

for (const [name, given] of Object.entries(OVERLAPPING))
  t(`a run is held before it returns if the later wait ${name}, and a retry after a restart ends it`, async () => {
    await play(given, 'return', [1.5]);
    const { clock, znodes } = topology;
    await topology.close();
    topology = await testTopology({ ...CONFIG, clock, znodes, seed: 2 });
    assert.equal(await seen(), ['held', 0, 0]);
    await runs().retry('k');
    assert.is(await runs().result('k'), 'expired');
  });

t('a cancel without undo ends the held run, and keeps its steps', async () => {
  await play(twoRounds, 'fail', [1.5]);
  await runs().cancel('k', { undo: false });
  assert.equal(await seen(), ['cancelled', 0, 0]);
});

t('a run that got no event fails as usual', async () => {
  await play(twoRounds, 'fail', []);
  assert.equal(await seen(), ['failed', 1, 1]);
});

t('a run whose later wait got an event of its own is not held', async () => {
  await play(twoRounds, 'fail', [1.5, 1.5]);
  assert.equal(await seen(), ['done', 0, 0]);
});

const HEARD: Record<string, Approval> = {
  'a plain await': helper,
  'a helper in Promise.all': (context) => Promise.all([helper(context), context.sleep('notice', 2 * HOUR)]),
  'a wait that repeats a loser': async ({ waitFor, sleep }) => {
    await Promise.race([waitFor('ok'), sleep('round', HOUR)]);
    await waitFor('ok', { timeoutMs: HOUR });
  },
  'a promise that is awaited later': async ({ waitFor, sleep }) => {
    const first = waitFor('ok');
    await Promise.all([sleep('a', HOUR), sleep('b', HOUR)]);
    await sleep('c', HOUR);
    await first;
  },
};

for (const [name, first] of Object.entries(HEARD))
  t(`a run that lacks its second approval fails, if ${name} has had the first`, async () => {
    const both: Approval = (context) => first(context).then(() => context.waitFor('ok', { timeoutMs: HOUR }));
    await play(both, 'fail', [1.5]);
    assert.equal(await seen(), ['failed', 1, 1]);
  });

t.run();
