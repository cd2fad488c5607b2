/** `check()`: it names exactly the runs that a deploy then holds, and changes nothing. */

import { fields, flag, NonRetryableError } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type ProvidedContext,
  type RunGroup,
  type RunPlugin,
  type RunsRuntime,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, check');
const DAY = 86_400_000;
type Part = (context: ProvidedContext) => unknown;

let topology: TestTopology;
let effects = 0;
t.after.each(() => topology.close());

const act = () => ++effects;
const stepNamed =
  (name: string): Part =>
  ({ step }) =>
    step(name, act);
const inOrder =
  (...parts: readonly Part[]): Part =>
  async (context) => {
    for (const part of parts) await part(context);
  };
const keysOf = (groups: readonly RunGroup[]) => groups.flatMap(({ keys }) => keys).sort();
const flowOf = (part: Part, settings: { version?: number } = { version: 2 }) =>
  defineWorkflow({ name: 'order', ...settings, run: async (_, context) => void (await part(context)) });

/** An order, in parts that an edit replaces. */
const ORDER = {
  reserve: ({ step }) => step('reserve', act, { undo: act }),
  approval: ({ waitFor, key }) => waitFor('approved', { match: { order: key } }),
  charge: stepNamed('charge'),
  pack: ({ map, step }) => map(['tea', 'cup'], (item) => step(`pack ${item}`, act)),
  grace: ({ sleep }) => sleep('grace', DAY),
  ship: stepNamed('ship'),
  delivery: ({ waitFor }) => waitFor('delivered'),
  thanks: stepNamed('thanks'),
} satisfies Record<string, Part>;
const { reserve, charge, pack, ship, thanks } = ORDER;
const fraud = stepNamed('fraud');
const nothing: Part = () => {};

type Edit = Partial<Record<keyof typeof ORDER, Part>> & { readonly version?: number };
const orderWith = ({ version = 2, ...parts }: Edit) =>
  flowOf(inOrder(...Object.values({ ...ORDER, ...parts })), { version });

const PAID = ['shipped', 'sleeping'];
const WAITING = ['new', ...PAID];
// biome-ignore format: a table
const EDITS: readonly (readonly [title: string, Edit, held: readonly string[]])[] = [
  ['nothing', {}, []],
  ["a step's action", { charge: ({ step }) => step('charge', () => 'other') }, []],
  ["a step's options", { charge: ({ step }) => step('charge', act, { attempts: 9, undo: act }) }, []],
  ['the time of a sleep', { grace: ({ sleep }) => sleep('grace', 2 * DAY) }, []],
  ['a new timeout of a wait', { delivery: ({ waitFor }) => waitFor('delivered', { timeoutMs: DAY }) }, []],
  ['a new last step', { thanks: inOrder(thanks, fraud) }, []],
  ['a new log line', { reserve: inOrder(({ log }) => log.warn('hello'), reserve) }, []],
  ['a new step behind a version', { version: 3, reserve: inOrder((context) => context.version > 2 && fraud(context), reserve) }, []],
  ['steps that now run at once', { charge: nothing, pack: (context) => Promise.all([charge(context), pack(context)]) }, []],
  ['swapped steps', { charge: pack, pack: charge }, []],
  ['a new first step', { reserve: inOrder(fraud, reserve) }, [...WAITING, 'undoing']],
  ['a new step in the middle', { charge: inOrder(fraud, charge) }, PAID],
  ['a raised version without the old path', { version: 3, ship: inOrder(fraud, ship) }, ['shipped']],
  ['a new step for some runs', { charge: inOrder((context) => context.key === 'sleeping' && fraud(context), charge) }, ['sleeping']],
  ['a dropped step', { charge: nothing }, PAID],
  ['a renamed step', { ship: stepNamed('send') }, ['shipped']],
  ['a renamed sleep', { grace: ({ sleep }) => sleep('pause', DAY) }, PAID],
  ['a renamed event', { approval: ({ waitFor }) => waitFor('accepted') }, WAITING],
  ['a step moved before a sleep', { grace: ship, ship: ORDER.grace }, ['sleeping']],
  ['a new emit', { charge: inOrder(charge, ({ emit }) => emit('paid', 'order', { type: 'paid' })) }, PAID],
  ['another item in a map', { pack: ({ map, step }) => map(['tea', 'cup', 'pot'], (item) => step(`pack ${item}`, act)) }, PAID],
  ['a wait that becomes a race', { delivery: ({ race, waitFor, sleep }) => race({ here: () => waitFor('delivered'), lost: () => sleep('lost', DAY) }) }, ['shipped']],
  ['a dropped undo', { reserve: stepNamed('reserve') }, ['undoing']],
  ['a bug at the top', { reserve: () => JSON.parse('{') }, ['delayed', ...WAITING, 'undoing']],
  ['a plain await', { ship: inOrder(() => new Promise(() => {}), ship) }, ['shipped']],
  ['a rollback', { version: 1 }, ['delayed', ...WAITING, 'undoing']],
];

/** Leaves a run at each point of an order's life. The pause keeps one from being undone. */
async function placeOrders(): Promise<void> {
  const order = orderWith({});
  topology = await testTopology({ handlers: [order] });
  const orders = runsOf(topology, order);
  for (const key of [...WAITING, 'done', 'undoing']) await orders.start(null, { key });
  for (const key of ['shipped', 'done']) await orders.send(key, 'approved', { order: key });
  await topology.advance(DAY + 1000);
  await orders.send('done', 'delivered');
  await orders.send('sleeping', 'approved', { order: 'sleeping' });
  await orders.start(null, { key: 'delayed', delayMs: 30_000 });
  await orders.pause();
  await orders.cancel('undoing');
}

async function heldAfterDeploy(edited: RunPlugin): Promise<string[]> {
  const { clock, znodes } = topology;
  await topology.close();
  topology = await testTopology({ handlers: [edited], clock, znodes, seed: 2 });
  const orders = runsOf(topology, edited);
  await orders.resume();
  for (const key of WAITING) await orders.send(key, 'wake up');
  await topology.advance(60_000);
  return (await collect(orders.list({ status: 'held' }))).map(({ key }) => key);
}

const traces = async () => [effects, topology.lines.length, await collect(topology.states('order', { raw: true }))];

for (const [title, edit, held] of EDITS)
  t(`for ${title}, the check names the runs that the deploy then holds: ${held.join(', ') || 'none'}`, async () => {
    await placeOrders();
    const before = await traces();
    const { misfits, ...others } = await runsOf(topology, orderWith(edit)).check();
    assert.equal(others, { checked: 5, changedMatches: [], unchecked: [] });
    assert.equal(await traces(), before);
    assert.equal({ named: keysOf(misfits), held: await heldAfterDeploy(orderWith(edit)) }, { named: held, held });
  });

t('a changed match is reported apart from the misfits', async () => {
  await placeOrders();
  const edited = orderWith({ approval: ({ waitFor, key }) => waitFor('approved', { match: { id: key } }) });
  const { misfits, changedMatches } = await runsOf(topology, edited).check();
  const reason = 'the open waitFor "approved" would match id instead of order';
  assert.equal([misfits, changedMatches], [[], [{ reason, count: 1, keys: ['new'] }]]);
});

async function open(flow: RunPlugin, keys: readonly string[] = ['tea']): Promise<void> {
  topology = await testTopology({ handlers: [flow] });
  await topology.publish(
    'order',
    keys.map((partitionkey) => ({ type: 'start', partitionkey })),
  );
}

t('a job and an unknown pipeline are refused', async () => {
  await open(flowOf(ORDER.delivery, {}));
  await assert.rejects(runsOf(topology, defineJob({ name: 'order', run: act })).check(), /job is never replayed/);
  await assert.rejects(runsOf(topology, flowOf(fraud), { pipeline: 'typo' }).check(), /typo/);
});

t('a bug that holds a run already is no misfit, and neither is a declared error', async () => {
  const buggy = flowOf(inOrder(charge, () => JSON.parse('{')));
  await open(buggy);
  await runsOf(topology, buggy).start(null, { key: 'later', delayMs: DAY });
  const refusing = flowOf((context) =>
    context.key === 'tea' ? charge(context) : Promise.reject(new NonRetryableError('no')),
  );
  for (const flow of [buggy, refusing]) assert.equal((await runsOf(topology, flow).check()).misfits, []);
});

t('the report stays small for many runs and many reasons', async () => {
  const keys = Array.from({ length: 250 }, (_, at) => `k${1000 + at}`);
  await open(flowOf(ORDER.delivery), keys);
  const { misfits } = await runsOf(topology, flowOf(fraud)).check();
  assert.equal(
    misfits.map((one) => [one.count, one.keys]),
    [[250, keys.slice(0, 20)]],
  );
  const { misfits: many } = await runsOf(
    topology,
    flowOf(({ step, key }) => step(key, act)),
  ).check();
  assert.equal([many.length, many.at(-1)?.reason, many.at(-1)?.count], [101, 'other reasons', 150]);
});

/** A client without a configuration. @param interfere  is called between the reads of a head and of its entries */
function clientWith(interfere: () => unknown): RunsRuntime {
  async function* entries(pipeline: string, key: string) {
    await interfere();
    yield* topology.entries(pipeline, key);
  }
  return unchecked({ peek: topology.peek.bind(topology), states: topology.states.bind(topology), entries });
}

t('a large run that changes during its read is read again, and is unchecked if it never rests', async () => {
  const flow = defineWorkflow({
    name: 'order',
    version: 1,
    async run({ data }, { step, waitFor, continueAsNew }) {
      await step(`load ${data}`, () => 'x'.repeat(250_000));
      return continueAsNew((await waitFor('next')).id);
    },
  });
  await open(flow);
  let reads = 0;
  const checkWith = (changes: number) =>
    runsOf(
      clientWith(() => ++reads <= changes && runsOf(topology, flow).send('tea', 'next')),
      flow,
    ).check();
  assert.equal([await checkWith(2), reads], [{ checked: 1, misfits: [], changedMatches: [], unchecked: [] }, 3]);
  assert.match((await checkWith(Infinity)).unchecked[0]?.reason ?? '', /kept changing/);
});

t('run gets the configured options, which a process without that configuration has to pass', async () => {
  const flow = defineWorkflow({
    name: 'order',
    version: 1,
    options: fields({ isStrict: flag(false) }),
    run: async (_, { options, waitFor }) => await waitFor(options.isStrict ? 'signed' : 'approved'),
  });
  const handler = { use: flow, options: { isStrict: true } };
  topology = await testTopology({ propagator: 'log', pipelines: [{ name: 'order', topic: 'order', handler }] });
  await runsOf(topology, flow).start(null, { key: 'tea' });
  assert.equal((await runsOf(topology, flow).check()).misfits, []);
  const client = runsOf(clientWith(act), flow);
  await assert.rejects(client.check(), /does not know the options/);
  await assert.rejects(client.check({ options: { isStrict: 7 } }), /isStrict/);
  assert.equal(keysOf((await client.check({ options: {} })).misfits), ['tea']);
});

t.run();
