/** What a retry with a version repairs, and when a transforming `input` holds a round. */

import { defineWorkflow, type ProvidedContext, runsOf, type StepContext } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, repairs');
type Code = (context: ProvidedContext) => Promise<unknown>;

let topology: TestTopology;
let effects: string[];
let ids: Set<string>;
let seed = 1;
t.after.each(() => topology.close());

const flowOf = (version: number, code: Code) =>
  defineWorkflow({
    name: 'order',
    version,
    retry: { attempts: 1, timeoutMs: 1000 },
    run: (_, context) => code(context),
  });
const orders = () => runsOf(topology, flowOf(1, broken));
const phase = async (key = 'tea') => (await orders().get(key))?.phase;
const after = (action: Promise<unknown>) => action.then(() => topology.advance(10_000));
const undoable = ({ step }: ProvidedContext, name: string, action?: (call: StepContext) => unknown) =>
  step(name, action ?? (() => effects.push(name)), { undo: () => effects.push(`undo ${name}`) });

function ship({ id }: StepContext): void {
  ids.add(id);
  if (!effects.includes('declare')) throw new Error('no customs form');
  effects.push('ship');
}

const broken: Code = (context) => undoable(context, 'charge').then(() => undoable(context, 'ship', ship));
const fixed: Code = async (context) => {
  await undoable(context, 'charge');
  await undoable(context, 'declare');
  await context.waitFor('cleared');
  await undoable(context, 'ship', ship);
  await context.waitFor('delivered');
};

async function open(version: number, code: Code): Promise<void> {
  [effects, ids] = [[], new Set()];
  topology = await testTopology({ handlers: [flowOf(version, code)] });
  await after(orders().start(null, { key: 'tea' }));
}

async function deploy(version: number, code: Code): Promise<void> {
  const { clock, znodes } = topology;
  await topology.close();
  topology = await testTopology({ handlers: [flowOf(version, code)], clock, znodes, seed: ++seed });
}

for (const [which, version] of [
  ['tea', 2],
  [{}, 2],
  ['tea', 1],
] as const)
  t(
    `a retry of ${JSON.stringify(which)} with version ${version} puts steps before one that threw, which keeps its id and undo`,
    async () => {
      await open(1, broken);
      await deploy(version, fixed);
      await after(orders().retry(which, { version }));
      assert.equal([await phase(), effects], ['suspended', ['charge', 'declare']]);
      await deploy(version, fixed);
      await after(orders().send('tea', 'cleared'));
      await after(orders().cancel('tea'));
      assert.equal([effects.slice(2), ids.size], [['ship', 'undo ship', 'undo declare', 'undo charge'], 1]);
    },
  );

t('a plain retry advises the version, and a cancel before the step that threw undoes the others', async () => {
  await open(1, broken);
  await deploy(2, fixed);
  await after(orders().retry('tea'));
  assert.match((await orders().get('tea'))?.error ?? '', /not passed the step that threw, so retry it with version 2/);
  await after(orders().retry('tea', { version: 2 }));
  await after(orders().cancel('tea'));
  assert.equal([await phase(), effects.slice(2)], ['cancelled', ['undo declare', 'undo charge']]);
});

t('a fix may replace the step that threw, while another branch has moved on', async () => {
  const beside =
    (code: Code): Code =>
    (context) =>
      Promise.all([code(context), context.sleep('a moment', 2000).then(() => undoable(context, 'mail'))]);
  await open(1, beside(broken));
  await deploy(
    2,
    beside((context) => undoable(context, 'charge').then(() => undoable(context, 'post'))),
  );
  await after(orders().retry({}, { version: 2 }));
  assert.equal([await phase(), effects], ['done', ['charge', 'mail', 'post']]);
});

const timingOut: Code = (context) =>
  undoable(context, 'charge').then(() => undoable(context, 'ship', ({ signal }) => topology.clock.wait(5000, signal)));
const REFUSED: Record<string, readonly [Code, Code]> = {
  'before a step that timed out': [timingOut, fixed],
  'before a finished step': [broken, (context) => undoable(context, 'declare').then(() => broken(context))],
  'beside a finished step': [broken, (context) => Promise.all([undoable(context, 'declare'), broken(context)])],
};
for (const [where, [old, edited]] of Object.entries(REFUSED))
  t(`a retry with a version puts no step ${where}`, async () => {
    await open(1, old);
    await deploy(2, edited);
    await after(orders().retry('tea', { version: 2 }));
    assert.equal([await phase(), (await orders().get('tea'))?.version, effects], ['held', 1, ['charge']]);
  });

t('after a rollback, the retry of a selection takes the newer runs that fit', async () => {
  const old: Code = ({ waitFor }) => waitFor('go');
  await open(2, async (context) => [
    context.key === 'other path' && (await undoable(context, 'new')),
    await old(context),
  ]);
  for (const key of ['asleep', 'other path']) await orders().start(null, { key });
  await deploy(1, old);
  for (const key of ['tea', 'other path']) await orders().send(key, 'go');
  await after(orders().retry({}, { version: 1 }));
  await after(orders().send('asleep', 'go'));
  assert.equal([await phase(), await phase('asleep'), await phase('other path')], ['done', 'done', 'held']);
});

function round<Input, Output>(
  start: Input,
  transform: (data: Input) => Output,
  next: (data: Output) => unknown,
  field?: string,
) {
  return { start, transform, next, field };
}
const cents = ({ price }: { price: number }) => ({ price: price * 100 });
const same = (data: unknown) => data;
// biome-ignore format: a table
const ROUNDS = {
  'a price that is passed on': round({ price: 5 }, cents, same, 'data.price'),
  'a plain number': round(5, (euros) => euros * 100, same, 'data'),
  'a nested price beside a counter': round({ plan: { price: 5 }, n: 1 }, ({ plan, n }) => ({ plan: cents(plan), n }), (data) => ({ ...data, n: 2 }), 'data.plan.price'),
  'the rest of a list': round([{ price: 5 }, { price: 6 }], (all) => all.map(cents), (all) => all.slice(1), 'data.0.price'),
  'a price that is converted back': round({ price: 5 }, cents, ({ price }) => ({ price: price / 100 })),
  'a date': round({ at: '2030-01-01' }, ({ at }) => ({ at: new Date(at) }), same),
  'a default': round({}, (data) => ({ tier: 'free', ...data }), () => ({})),
  'a field that changes only once more': round({ n: 1 }, ({ n }) => ({ n: Math.min(n + 1, 3) }), same),
};
for (const [title, { start, transform, next, field }] of Object.entries(ROUNDS))
  t(`with a transforming input, ${title} ${field ? 'holds the run' : 'reaches the next round'}`, async () => {
    const validate = (data: unknown) => ({ value: transform(unchecked<never>(data)) });
    const flow = defineWorkflow({
      name: 'order',
      version: 1,
      input: { '~standard': { version: 1, vendor: 'test', validate } },
      run: ({ data }, { waitFor, continueAsNew }) =>
        waitFor('next').then(() => continueAsNew(next(unchecked<never>(data)))),
    });
    topology = await testTopology({ handlers: [flow] });
    await orders().start(start, { key: 'tea' });
    await after(orders().send('tea', 'next'));
    const { round = 1, error = '' } = (await orders().get('tea')) ?? {};
    const named = /passes (\S+) on unchanged/.exec(error)?.[1];
    assert.equal([await phase(), round, named], field ? ['held', 1, field] : ['suspended', 2, undefined]);
  });

t.run();
