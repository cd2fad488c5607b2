/** `continueAsNew` (E341). */

import { NonRetryableError, type StandardSchema } from '../../../../core/hooks/index.ts';
import type { ProvidedContext } from '../../../../plugins/workflow/context.ts';
import { defineWorkflow, runsOf, type WorkflowRun } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, rounds');
type Context = ProvidedContext<undefined, number>;
type Code = (n: number, context: Context) => Promise<unknown>;

const POSITIVE: StandardSchema<number, number> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (Number(value) > 0 ? { value: Number(value) } : { issues: [{ message: 'too small' }] }),
  },
};

let topology: TestTopology;
let effects: unknown[];
/** Assigning it is a deploy. */
let code: Code;
let seed = 1;
t.after.each(() => topology.close());

const planOf = (settings: { version?: number }) =>
  defineWorkflow({
    name: 'plan',
    ...settings,
    restart: true,
    input: POSITIVE,
    run: ({ data }, context) => code(data, context),
  });
const plan = planOf({ version: 1 });
const owner = defineWorkflow({ name: 'owner', version: 1, run: (_, { child }) => child('plan', plan, 1) });
const plans = () => runsOf(topology, plan);
const get = async (key = 'ada'): Promise<WorkflowRun> => unchecked(await plans().get(key));
const after = (action: Promise<unknown>, ms = 100) => action.then(() => topology.advance(ms));
const log = () => topology.lines.join('\n');
const slow = () => topology.clock.wait(10_000, new AbortController().signal);
const charge = (n: number, { step }: Context) =>
  step('charge', () => effects.push(n), { undo: () => effects.push(-n) });

async function open(run: Code, definition = plan): Promise<void> {
  [effects, code] = [[], run];
  topology = await testTopology({ propagator: 'log', handlers: [definition, owner] });
  await after(plans().start(1, { key: 'ada', id: 'first' }));
}

async function deploy(version: number): Promise<void> {
  const { clock, znodes } = topology;
  await topology.close();
  topology = await testTopology({
    propagator: 'log',
    handlers: [planOf({ version }), owner],
    clock,
    znodes,
    seed: ++seed,
  });
}

const threeRounds: Code = async (n, { step, sleep, show, continueAsNew }) => {
  if (n === 1) show('welcome');
  await step('note', ({ id, write }) => void [effects.push(id), write(`chunk ${n}`)]);
  await sleep('due', 1000);
  return n === 3 ? 'ended' : continueAsNew(n + 1);
};

t('callers and readers outlast the rounds, whose steps and chunks are their own', async () => {
  await open(threeRounds);
  const read = () => {
    const items: unknown[] = [];
    plans()
      .stream('ada')
      .subscribe((item) => items.push(item));
    return () => JSON.stringify(items).match(/chunk \d/g);
  };
  const early = read();
  const result = plans().result('ada');
  assert.is((await get()).round, undefined);
  await topology.advance(2000);
  const late = read();
  await topology.advance(2000);
  const { round, shown, steps } = await get();
  assert.equal([await result, round, shown, steps.length, new Set(effects).size], ['ended', 3, 'welcome', 2, 3]);
  assert.equal([early(), late()], [['chunk 1', 'chunk 2', 'chunk 3'], ['chunk 3']]);
  await after(plans().start(2, { key: 'ada' }));
  assert.is((await get()).round, undefined);
});

t('what a run stores does not grow with its rounds', async () => {
  await open((n, context) =>
    charge(n, context)
      .then(() => context.sleep('due', 1000))
      .then(() => context.continueAsNew(n + 1)),
  );
  await topology.advance(50_000);
  const names: string[] = [];
  for await (const { name } of topology.entries('plan', 'ada')) names.push(name.replace(/\d+/, ''));
  assert.equal([(await get()).round, names], [51, ['first', 'start', 'step/', 'step/']]);
});

t('a parent gets the result of the last round', async () => {
  await open(threeRounds);
  await after(runsOf(topology, owner).start(null, { key: 'o' }), 5000);
  assert.is(await runsOf(topology, owner).result('o'), 'ended');
});

t('a round has the current version, the old priority, and a trace that names the old one', async () => {
  await open(threeRounds);
  const old = `${'a'.repeat(32)}-${'b'.repeat(16)}`;
  await after(
    topology.publish('plan', { type: 'start', partitionkey: 'bob', data: 1, priority: 1, traceparent: `00-${old}-01` }),
  );
  await deploy(2);
  await topology.advance(1000);
  const { version, event } = await get('bob');
  assert.equal([version, event?.priority, event?.data], [2, 1, 2]);
  assert.match(String(event?.traceparent), /^00-(?!a{32})\w{32}-\w{16}-01$/);
  assert.match(String(event?.tracestate), old);
});

t('unread events keep their order and their ids, also through a restart', async () => {
  await open(async (n, { sleep, waitFor, step, continueAsNew }) => {
    await sleep('due', 1000);
    const { data } = await waitFor('note');
    await step('read', () => effects.push(data));
    return continueAsNew(n + 1);
  });
  for (const id of ['a', 'b', 'c']) await plans().send('ada', 'note', id, { id });
  await topology.advance(1000);
  assert.is((await get()).early.length, 2);
  await deploy(1);
  await plans().send('ada', 'note', 'a', { id: 'a' });
  await after(plans().start(1, { key: 'ada', id: 'first' }), 9000);
  assert.equal(effects, ['a', 'b', 'c']);
  assert.not.match(log(), /other data|without reading/);
});

t('an erase leaves nothing of any round, and the key then begins with its first', async () => {
  await open(threeRounds);
  await after(plans().send('ada', 'note', 'unread'), 1000);
  assert.is((await get()).round, 2);
  await after(topology.erase('ada'), 5000);
  assert.equal([effects.length, (await topology.erase({ prefix: 'ada' }, { dryRun: true })).found?.count], [2, 0]);
  await after(plans().start(1, { key: 'ada', id: 'first' }));
  const { round, early, steps } = await get();
  assert.equal([round, early, steps.length], [undefined, [], 2]);
});

t('an erased parent cancels its child in a later round', async () => {
  await open(threeRounds);
  await after(runsOf(topology, owner).start(null, { key: 'o' }), 1500);
  const key = (await runsOf(topology, owner).get('o'))?.steps[0]?.child?.key;
  await after(topology.erase('o'), 5000);
  const { status, round } = await get(key);
  assert.equal([status, round], ['cancelled', 2]);
});

t('rounds continue after a rename, with their parent and their known starts', async () => {
  await open(threeRounds);
  await after(runsOf(topology, owner).start(null, { key: 'o' }), 1500);
  const { clock, znodes } = topology;
  await topology.close();
  const pipelines = [{ name: 'tariff', formerly: 'plan', topic: 'plan', handler: plan }];
  topology = await testTopology({ propagator: 'log', handlers: [owner], pipelines, clock, znodes, seed: ++seed });
  await topology.advance(5000);
  await after(plans().start(1, { key: 'ada', id: 'first' }), 5000);
  assert.equal([(await get()).round, await runsOf(topology, owner).result('o')], [3, 'ended']);
  assert.equal([effects.length, new Set(effects).size], [6, 6]);
});

const lingering: Code = async (n, context) => {
  await charge(n, context);
  if (n === 2) return (await context.waitFor('quit')).data;
  void context.step('slow', slow);
  await context.sleep('due', 10);
  return context.continueAsNew(2);
};

t('a round that waits for its running step keeps events, and survives a write of its state', async () => {
  await open(lingering);
  await topology.setState('plan', 'ada', { state: await topology.stateOf('plan', 'ada') });
  await after(plans().send('ada', 'quit', 'bye'), 20_000);
  assert.is((await get()).result, 'bye');
});

const inLastStep: Code = async (n, context) => {
  await charge(n, context);
  await context.step('slow', slow);
  return context.continueAsNew(2);
};

for (const [when, run] of Object.entries({ 'after the return': lingering, 'in the last step': inLastStep }))
  t(`a cancel ${when} undoes nothing, and no round begins`, async () => {
    await open(run);
    await after(plans().cancel('ada'), 20_000);
    const { status, round } = await get();
    assert.equal([status, round, effects], ['cancelled', undefined, [1]]);
  });

t('a failure undoes only its own round', async () => {
  await open(async (n, context) => {
    await charge(n, context);
    if (n === 3) throw new NonRetryableError('declined');
    return context.continueAsNew(n + 1);
  });
  assert.equal([(await get()).status, effects], ['failed', [1, 2, 3, -3]]);
});

const MISTAKES: readonly (readonly [string, RegExp, (next: (n: number) => unknown) => unknown])[] = [
  ['a missing return', /without returning/, (next) => void next(2)],
  ['a wrapped marker', /without returning/, (next) => [next(2)]],
  ['a second call', /without returning/, (next) => next(2) && next(3)],
  ['data that input refuses', /continueAsNew does not match its schema/, (next) => next(0)],
  ['data that is not JSON', /continueAsNew is not JSON/, (next) => next(Number.NaN)],
];
for (const [name, message, mistake] of MISTAKES)
  t(`${name} holds the old round until it is fixed`, async () => {
    await open((n, context) => charge(n, context).then(() => mistake(context.continueAsNew)));
    const { status, error = '', steps } = await get();
    assert.equal([status, steps.length], ['held', 1]);
    assert.match(error, message);
    code = (n, context) => charge(n, context).then(() => n === 2 || context.continueAsNew(2));
    await after(plans().retry('ada'));
    assert.equal([(await get()).status, effects], ['done', [1, 2]]);
  });

t('the types check the data, and keep the marker out of the result', async () => {
  const typed = defineWorkflow({
    name: 'typed',
    version: 1,
    input: POSITIVE,
    async run({ data }, { continueAsNew }) {
      [data] as Parameters<typeof continueAsNew> satisfies [number];
      return data < 3 ? continueAsNew(data + 1) : { last: data };
    },
  });
  topology = await testTopology({ handlers: [typed] });
  await runsOf(topology, typed).start(1, { key: 'k' });
  assert.is((await runsOf(topology, typed).result('k')).last, 3);
});

t.run();
