/** `child`, and the ways out of a hold. */

import { defineHandler, fields, NonRetryableError, type StandardSchema, text } from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type ProvidedContext,
  type RunPlugin,
  runsOf,
  StepError,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, children');
const HOUR = 3_600_000;
const KEY = 'acme/tea';
type Handlers = NonNullable<NonNullable<Parameters<typeof testTopology>[0]>['handlers']>;
type Code = (context: ProvidedContext) => Promise<unknown>;

let topology: TestTopology;
let effects: string[];
let down: Set<string>;
/** Assigning these is a deploy. */
let code: Code;
let childCode: Code;
let starts = 1;
t.after.each(() => topology.close());

const retry = { attempts: 1 };
const orderOf = (version: number, thenEveryMs?: number) =>
  defineWorkflow({
    name: 'order',
    version,
    restart: true,
    retry: { ...retry, thenEveryMs },
    run: (_, context) => code(context),
  });
const order = orderOf(1);
const shipping = defineWorkflow({ name: 'shipping', version: 1, retry, run: (_, context) => childCode(context) });
const label = defineJob({
  name: 'label',
  retry,
  input: unchecked<StandardSchema<{ to: string }, { to: string }>>(fields({ to: text() })),
  run: ({ data }) => act(`label ${data.to}`),
});

const bank = defineHandler({ name: 'bank', retry, create: () => ({ handle: () => ({ reply: act('pay') }) }) });
const HANDLERS = [order, shipping, label, bank];

async function open(
  parent: Code,
  child: Code = async () => {},
  isDown: readonly string[] = [],
  handlers: Handlers = HANDLERS,
): Promise<void> {
  [effects, down, code, childCode] = [[], new Set(isDown), parent, child];
  topology = await testTopology({ propagator: 'log', handlers });
  await start();
}

async function restart(handlers: Handlers = HANDLERS): Promise<void> {
  const { clock, znodes } = topology;
  await topology.close();
  topology = await testTopology({
    propagator: 'log',
    handlers,
    clock,
    znodes,
    seed: ++starts,
  });
}

function act(name: string): string {
  if (down.has(name)) throw new Error(`${name} is down`);
  effects.push(name);
  return name;
}

const orders = () => runsOf(topology, order);
const after = (action: Promise<unknown>, ms = 1000) => action.then(() => topology.advance(ms));
const start = () => after(orders().start(undefined, { key: KEY }));
const parent = async (): Promise<WorkflowRun> => unchecked(await orders().get(KEY));
const childKey = async (topic = 'shipping') =>
  (await parent()).steps.find(({ child }) => child?.topic === topic)?.child?.key ?? '';
const log = () => topology.lines.join('\n');
const undoable = ({ step }: ProvidedContext, name: string) =>
  step(name, () => act(name), { undo: () => act(`undo ${name}`) });
const slow = (name: string) => topology.clock.wait(10_000, new AbortController().signal).then(() => act(name));
const charged: Code = async (context) => [await undoable(context, 'charge'), await context.child('ship', shipping)];
const packed: Code = async (context) => {
  await undoable(context, 'pack');
  await context.sleep('pickup', HOUR);
  return await undoable(context, 'book');
};

t("each run has children of its own, with the parent's tenant", async () => {
  await open(
    ({ child }) => Promise.all([child('a/b', shipping), child('label', label, { to: 'ada' })]),
    async ({ key }) => key,
  );
  const first = await childKey();
  assert.match(first, /^acme\/tea~a-b~\w+$/);
  assert.equal(await orders().result(KEY), [first, 'label ada']);
  await start();
  assert.is.not(await childKey(), first);
  assert.equal([await orders().result(KEY), effects.length], [[await childKey(), 'label ada'], 2]);
});

t("a child's failure is a StepError, and its input is checked in the parent", async () => {
  await open(
    async ({ child }) => {
      await child('ship', shipping).catch((error) => act(`caught ${error instanceof StepError}`));
      await child('label', label, { to: unchecked<string>(1) });
    },
    () => Promise.reject(new NonRetryableError('no')),
  );
  assert.is(effects[0], 'caught true');
  assert.equal([(await parent()).status, topology.deadLetters()], ['held', []]);
});

t("a cancel reaches the child, and the parent's undo waits for the child's", async () => {
  await open(charged, packed);
  await restart();
  await after(orders().cancel(KEY), 2 * HOUR);
  assert.equal([effects, (await parent()).status], [['charge', 'pack', 'undo pack', 'undo charge'], 'cancelled']);
});

for (const how of ['cancel', 'race', 'timeout'])
  t(`a child that finishes all the same after a ${how} is undone`, async () => {
    await open(
      async ({ child, race, sleep, step }) => {
        const options = {
          undo: (result: unknown) => act(`undo ${result}`),
          timeoutMs: how === 'timeout' ? 5000 : undefined,
        };
        const ship = () => child('ship', shipping, undefined, options);
        await race({ ship, late: () => sleep('late', how === 'race' ? 5000 : HOUR) }).catch(
          ({ code }) => code === 'timeout' || act('other'),
        );
        await step('next', () => act('next'));
      },
      ({ step }) => step('book', () => slow('book')),
    );
    await after(how === 'cancel' ? orders().cancel(KEY) : Promise.resolve(), 60_000);
    assert.equal(effects, ['book', 'undo book', ...(how === 'cancel' ? [] : ['next'])]);
    assert.is((await parent()).status, how === 'cancel' ? 'cancelled' : 'done');
  });

for (const kind of ['workflow', 'job'])
  for (const retried of ['parent', 'child'])
    t(`a held ${kind} holds its parent, and a retry of the ${retried} continues both`, async () => {
      const definition: RunPlugin = kind === 'job' ? label : shipping;
      await open(({ child }) => child('ship', definition, { to: 'ada' }), packed, ['pack', 'label ada']);
      const { status, error = '' } = await parent();
      assert.equal([status, error.includes(await childKey(definition.name))], ['held', true]);
      assert.match(error, /^child "ship" .* is held: .*is down$/);
      const again = async () =>
        await after(
          retried === 'parent'
            ? orders().retry(KEY)
            : runsOf(topology, definition).retry(await childKey(definition.name)),
        );
      await again();
      assert.is((await parent()).status, 'held');
      down.clear();
      await again();
      assert.is((await parent()).phase, kind === 'job' ? 'done' : 'suspended');
      await topology.advance(HOUR);
      assert.is(await orders().result(KEY), kind === 'job' ? 'label ada' : 'book');
    });

for (const way of ['a retry', 'a cancel without undo'])
  t(`a child whose undo fails holds its parent's undo, until ${way}`, async () => {
    await open(charged, packed, ['undo pack']);
    await after(orders().cancel(KEY), HOUR);
    assert.match((await parent()).error ?? '', /child "ship" .* is held: .*undo pack is down/);
    assert.match(log(), /cancel it with undo: false/);
    down.clear();
    await after(way === 'a retry' ? orders().retry(KEY) : orders().cancel(KEY, { undo: false }));
    assert.equal(effects.slice(2), way === 'a retry' ? ['undo pack', 'undo charge'] : []);
    const child = await runsOf(topology, shipping).get(await childKey());
    assert.equal([(await parent()).status, child?.status], ['cancelled', 'cancelled']);
  });

t('a paused child holds its cancelled parent, until it runs', async () => {
  await open(charged, packed);
  await topology.pause('shipping');
  await after(orders().cancel(KEY), 60_000);
  assert.match((await parent()).error ?? '', /child "ship" .* has not responded/);
  await after(Promise.resolve(topology.resume('shipping')));
  assert.equal([effects.slice(2), (await parent()).status], [['undo pack', 'undo charge'], 'cancelled']);
});

for (const when of ['before the cancel', 'between two attempts of its undo'])
  t(`a child whose steps are paused ${when} holds its cancelled parent, until they resume`, async () => {
    await open(charged, async ({ step, sleep }) => {
      await step('pack', () => act('pack'), { undo: () => act('undo pack'), attempts: 2, delayMs: 10_000 });
      await sleep('pickup', HOUR);
    });
    const children = runsOf(topology, shipping);
    if (when === 'before the cancel') await children.pause();
    down.add('undo pack');
    await after(orders().cancel(KEY));
    down.clear();
    await after(children.pause(), 60_000);
    assert.match((await parent()).error ?? '', /child "ship" .* is held: .*paused/);
    await after(children.resume());
    assert.equal([effects.slice(2), (await parent()).status], [['undo pack', 'undo charge'], 'cancelled']);
  });

t('a child whose undo only takes long does not hold its parent', async () => {
  await open(charged, async ({ step, sleep }) => {
    const undo = () => topology.clock.wait(HOUR, new AbortController().signal);
    await step('pack', () => act('pack'), { undo, timeoutMs: 2 * HOUR });
    await sleep('pickup', HOUR);
  });
  await after(orders().cancel(KEY), HOUR / 2);
  assert.is((await parent()).status, 'running');
  await topology.advance(HOUR);
  assert.is((await parent()).status, 'cancelled');
});

t('a paused job that still has to call onFailure holds its cancelled parent, until a cancel without undo', async () => {
  const failing: RunPlugin = defineJob({
    name: 'label',
    run: () => slow('label').then(() => Promise.reject(new NonRetryableError('no'))),
    onFailure: () => void act('onFailure'),
  });
  await open(({ child }) => child('label', failing), undefined, [], [order, failing]);
  await after(runsOf(topology, failing).pause(), 20_000);
  await after(orders().cancel(KEY));
  assert.match((await parent()).error ?? '', /child "label" .* is held: .*paused/);
  await after(orders().cancel(KEY, { undo: false }));
  assert.is((await parent()).status, 'cancelled');
});

const REMOVALS: Readonly<Record<string, (run: WorkflowRun) => Promise<unknown>>> = {
  'is erased': () => topology.erase(KEY),
  'is erased in its own pipeline': () => topology.erase({ prefix: 'acme/' }, { pipelines: ['order'] }),
  'is deleted': () => topology.setState('order', KEY, { state: null }),
  'is ended by hand': (run) => topology.setState('order', KEY, { state: { ...run, status: 'done' } }),
  'has its step finished by hand': (run) =>
    topology.setState('order', KEY, {
      state: { ...run, steps: run.steps.map((step) => ({ ...step, status: 'done' })) },
    }),
};
for (const [how, remove] of Object.entries(REMOVALS))
  t(`if a parent ${how}, its children and theirs are cancelled without undo`, async () => {
    await open(charged, async (context) => {
      await undoable(context, 'pack');
      const depth = context.key.split('~ship~').length - 1;
      await (depth < 2 ? context.child('ship', shipping) : context.sleep('pickup', HOUR));
      await undoable(context, 'book');
    });
    await after(remove(await parent()), 2 * HOUR);
    assert.equal(effects, ['charge', 'pack', 'pack']);
    assert.equal([(await runsOf(topology, shipping).counts()).cancelled, topology.deadLetters()], [2, []]);
  });

t('an erased parent cancels its job, and an erase of the tenant leaves nothing of either', async () => {
  await open(async ({ sleep, child }) => [await sleep('a', 5000), await child('label', label, { to: 'ada' })]);
  await after(runsOf(topology, label).pause(), 5000);
  const key = await childKey('label');
  await after(topology.erase(KEY));
  assert.is((await runsOf(topology, label).get(key))?.status, 'cancelled');
  await after(start(), 5000);
  await after(topology.erase({ prefix: 'acme/' }));
  await after(runsOf(topology, label).resume());
  assert.equal([effects, (await topology.erase({ prefix: 'acme/' }, { dryRun: true })).found?.count], [[], 0]);
});

t('a parent can be erased after the pipeline of its child is removed', async () => {
  await open(charged, packed);
  await restart([order]);
  await topology.erase(KEY);
  assert.is(await orders().get(KEY), undefined);
  assert.match(log(), /erased key.* was refused: no pipeline has the topic shipping/);
});

for (const kind of ['workflow', 'job'])
  for (const how of ['cancel', 'erase'])
    t(`a ${kind} whose start becomes a dead letter after its parent's ${how} does not work at a redrive`, async () => {
      const strict = unchecked<StandardSchema<unknown, unknown>>(fields({ street: text() }));
      const ofWorker = (input?: typeof strict) =>
        kind === 'job'
          ? defineJob({ name: 'shipping', input, run: () => act('book') })
          : defineWorkflow({ name: 'shipping', version: 1, input, run: (_, context) => undoable(context, 'book') });
      await open(
        ({ sleep, child }) => sleep('a', 5000).then(() => child('ship', shipping, {})),
        undefined,
        [],
        [order, ofWorker(strict)],
      );
      await after(topology.pause('shipping'), 5000);
      await after(how === 'cancel' ? orders().cancel(KEY) : topology.erase(KEY));
      await after(Promise.resolve(topology.resume('shipping')));
      assert.is((await orders().get(KEY))?.status, how === 'cancel' ? 'cancelled' : undefined);
      await restart([order, ofWorker()]);
      await after(topology.redrive('shipping'), HOUR);
      assert.equal(effects, []);
      assert.match(log(), /is not handled.*withdrawn/);
    });

for (const isHeldFirst of [true, false])
  t(
    `a cancel without undo ends a ${isHeldFirst ? 'held' : 'waiting'} parent whose child's pipeline is removed`,
    async () => {
      await open(charged, packed);
      await restart([order]);
      if (isHeldFirst) {
        await after(orders().cancel(KEY), 60_000);
        assert.match((await parent()).error ?? '', /ship.*no pipeline handles topic shipping/);
      }
      await after(orders().cancel(KEY, { undo: false }), 60_000);
      assert.is((await parent()).status, 'cancelled');
      assert.match(log(), /ends without child "ship"/);
      // The cancel that it could not send is a dead letter.
      await restart();
      await after(topology.redrive('order'), 2 * HOUR);
      assert.equal([effects, (await runsOf(topology, shipping).counts()).cancelled], [['charge', 'pack'], 1]);
    },
  );

t('if you abort the request to a child, the child is cancelled before its parent continues', async () => {
  await open(charged, packed);
  await after(topology.setState('order', KEY, { tasks: { 'ship#child1': null } }), 2 * HOUR);
  assert.equal([effects.slice(2), (await parent()).status], [['undo pack', 'undo charge'], 'failed']);
});

for (const then of ['retried', 'erased'])
  t(`a child's timeoutMs cancels it while a bug holds its parent, which is then ${then}`, async () => {
    const both =
      (other: () => unknown): Code =>
      ({ child, sleep }) =>
        Promise.all([child('ship', shipping, undefined, { timeoutMs: HOUR / 2 }), sleep('a', 5000).then(other)]);
    await open(
      both(() => Promise.reject(new TypeError('a bug'))),
      packed,
    );
    await topology.advance(0.75 * HOUR);
    assert.is((await parent()).status, 'held');
    if (then === 'erased') await topology.erase(KEY);
    await topology.advance(HOUR);
    assert.equal(effects, ['pack', 'undo pack']);
    if (then === 'erased') return;
    code = both(() => {});
    await after(orders().retry(KEY));
    assert.equal(
      [(await parent()).status, (await parent()).steps.find(({ child }) => child)?.code],
      ['failed', 'timeout'],
    );
  });

t('a run that has returned takes no cancel, so its hold points to the child that keeps it from ending', async () => {
  await open(({ child, sleep }) => Promise.race([child('ship', shipping), sleep('late', 5000)]), packed, ['undo pack']);
  await topology.advance(60_000);
  await after(orders().cancel(KEY, { undo: false }));
  assert.is((await parent()).status, 'held');
  assert.match(log(), /held until you retry it or its child, or cancel its child with undo: false/);
  await after(runsOf(topology, shipping).cancel(await childKey(), { undo: false }));
  assert.is((await parent()).status, 'done');
});

t('get does not show a run as cancelled if a stored cancel is only for a step that it is about to leave', async () => {
  await open(async ({ waitFor }) => [await waitFor('approved'), await waitFor('paid')]);
  await topology.pause('order');
  await orders().send(KEY, 'approved');
  // As the web page stores it during a pause.
  await orders().send(KEY, 'threadkeeper.run.cancel', { step: 'waitFor "approved"', to: { pipeline: 'order' } });
  assert.is((await parent()).undoing, undefined);
  await after(Promise.resolve(topology.resume('order')));
  assert.equal([(await parent()).status, (await parent()).undoing], ['running', undefined]);
});

t('a child that you cancel undoes itself, so its parent does not undo it again', async () => {
  await open(({ child }) => child('ship', shipping, undefined, { undo: () => act('recall') }), packed);
  await after(runsOf(topology, shipping).cancel(await childKey()));
  assert.equal([effects, (await parent()).status], [['pack', 'undo pack'], 'failed']);
});

for (const cancelled of ['parent', 'job'])
  t(`a job that a cancel of the ${cancelled} interrupts may have had its effect, so its undo runs`, async () => {
    const deaf: RunPlugin = defineJob({ name: 'label', run: () => slow('label') });
    const undo = (result: unknown) => act(`undo ${result}`);
    await open(({ child }) => child('label', deaf, undefined, { undo }), undefined, [], [order, deaf]);
    const key = await childKey('label');
    await after(cancelled === 'parent' ? orders().cancel(KEY) : runsOf(topology, deaf).cancel(key), 60_000);
    assert.equal(effects, ['label', 'undo undefined']);
  });

t('an erased child counts as cancelled', async () => {
  await open(charged, packed);
  await after(topology.erase({ prefix: await childKey() }));
  assert.equal([effects.slice(2), (await parent()).status], [['undo charge'], 'failed']);
});

t('a cancelled run that has abandoned a wait still fits its code, and finishes its step after a restart', async () => {
  await open(({ step, waitFor }) => Promise.all([waitFor('go'), step('book', () => slow('book'))]));
  await after(orders().cancel(KEY));
  await restart();
  await topology.advance(HOUR);
  assert.equal([(await parent()).steps.at(-1)?.status, (await parent()).status], ['done', 'cancelled']);
  assert.not.match(log(), /raise its version/);
});

t('a cancel without undo ends a run whose own undo has failed', async () => {
  await open(async (context) => [await undoable(context, 'charge'), await packed(context)], undefined, ['undo pack']);
  await after(orders().cancel(KEY), HOUR);
  assert.is(await orders().cancel({ phase: 'held' }, { undo: false }), 1);
  assert.equal([effects, (await parent()).status], [['charge', 'pack'], 'cancelled']);
});

t('with thenEveryMs, a held step is tried once in each interval', async () => {
  let attempts = 0;
  await open(({ step }) => step('a', () => ++attempts && act('a'), { attempts: 2, thenEveryMs: HOUR }), undefined, [
    'a',
  ]);
  await topology.advance(1.5 * HOUR);
  await restart();
  await topology.advance(HOUR);
  assert.equal([attempts, (await parent()).status], [4, 'held']);
  assert.match((await parent()).error ?? '', /thenEveryMs/);
  down.clear();
  await topology.advance(HOUR);
  assert.equal([attempts, (await parent()).status], [5, 'done']);
});

for (const whose of ['a step', 'a child that has lost a race'])
  t(`with thenEveryMs, the undo of ${whose} is tried again, and the run stays held meanwhile`, async () => {
    const statuses: unknown[] = [];
    const undo = async () => statuses.push((await topology.stateOf<WorkflowRun>('order', KEY))?.status) && act('undo');
    const parentCode: Code = async ({ step, race, child, sleep }) => {
      if (whose === 'a step') await step('book', () => act('book'), { undo });
      else await race({ ship: () => child('ship', shipping, undefined, { undo }), late: () => sleep('late', 5000) });
      throw new NonRetryableError('no');
    };
    const handlers = [orderOf(1, HOUR), shipping];
    await open(parentCode, ({ step }) => step('book', () => slow('book')), ['undo'], handlers);
    await topology.advance(1.5 * HOUR);
    assert.match((await parent()).error ?? '', /undo is down.*thenEveryMs/);
    await restart(handlers);
    await topology.advance(HOUR);
    down.clear();
    await topology.advance(5 * HOUR);
    assert.equal(statuses, ['running', 'held', 'held', 'held']);
    assert.equal([effects, (await parent()).status], [['book', 'undo'], 'failed']);
  });

t('thenEveryMs does not repeat an undo that has thrown a NonRetryableError', async () => {
  const undo = () => Promise.reject(new NonRetryableError(act('refused')));
  await open(async ({ step, waitFor }) => [
    await step('a', () => {}, { undo, thenEveryMs: HOUR }),
    await waitFor('go'),
  ]);
  await after(orders().cancel(KEY), 5 * HOUR);
  assert.equal([effects, (await parent()).status], [['refused'], 'held']);
});

const ASKS: Readonly<Record<string, Code>> = {
  'a called handler': ({ call }) => call('pay', 'bank', { type: 'pay', partitionkey: 'k' }),
  'a called job': ({ call }) => call('label', 'label', { type: 'start', partitionkey: 'k', data: { to: 'ada' } }),
  'a child job': ({ child }) => child('label', label, { to: 'ada' }),
};
for (const [what, ask] of Object.entries(ASKS))
  t(`with the workflow's thenEveryMs, ${what} gets new attempts`, async () => {
    await open(ask, undefined, ['pay', 'label ada'], [orderOf(1, HOUR), label, bank]);
    await topology.advance(2.5 * HOUR);
    assert.match((await parent()).error ?? '', /is down.*thenEveryMs/);
    down.clear();
    await topology.advance(HOUR / 4);
    assert.is((await parent()).status, 'held');
    await topology.advance(HOUR / 2);
    assert.equal([effects.length, (await parent()).status], [1, 'done']);
  });

t('a retry does not wait for thenEveryMs', async () => {
  await open(({ step }) => step('a', () => act('a'), { thenEveryMs: HOUR }), undefined, ['a']);
  down.clear();
  await after(orders().retry(KEY));
  assert.is((await parent()).status, 'done');
});

t('a retry with a version frees a run of a deploy that forgot to raise it', async () => {
  await open(async (context) => [await undoable(context, 'reserve'), await context.waitFor('go')]);
  code = async (context) => [context.version >= 2 && (await undoable(context, 'reserve')), await context.waitFor('go')];
  await restart([orderOf(2), shipping]);
  await after(orders().send(KEY, 'go'));
  assert.match((await parent()).error ?? '', /retry it with version 2/);
  await after(orders().retry(KEY, { version: 2 }));
  assert.equal([effects, (await parent()).status], [['reserve'], 'done']);
});

t('a retry with a version renumbers only the runs that need it, and ends no sleep', async () => {
  const flow =
    (checks: (version: number) => boolean): Code =>
    async (context) => {
      if (context.key === 'early') await context.waitFor('go');
      if (checks(context.version)) await undoable(context, 'check');
      await undoable(context, `charge ${context.key}`);
      await context.sleep('renewal', HOUR);
    };
  const all = async () =>
    (await Promise.all([KEY, 'older', 'early', 'newer'].map((key) => orders().get(key)))).map(
      (run) => `${run?.version} ${run?.phase}`,
    );
  await open(
    flow(() => false),
    undefined,
    [`charge ${KEY}`],
  );
  for (const key of ['older', 'early']) await after(orders().start(null, { key }));
  code = flow(() => true);
  await after(orders().start(null, { key: 'newer' }));
  code = flow((version) => version >= 2);
  down.clear();
  await restart([orderOf(2)]);
  assert.is(await orders().retry({}, { version: 2 }), 2);
  await topology.advance(2000);
  assert.equal(await all(), ['1 suspended', '1 suspended', '1 suspended', '2 suspended']);
  assert.match(log(), /3 of the runs, .* left their version alone/);
  await assert.rejects(orders().retry('older', { version: 2 }), /another version that its steps fit/);
  await after(orders().retry('early', { version: 2 }), HOUR);
  assert.equal(await all(), ['1 done', '1 done', '2 suspended', '2 done']);
});

t("a retry that frees a parent's child logs no failure", async () => {
  await open(charged, (context) => undoable(context, 'pack'), ['pack']);
  down.clear();
  await after(orders().retry(KEY));
  assert.is((await parent()).status, 'done');
  assert.not.match(log(), /dead letter to redrive/);
});

for (const concurrency of [1, 2])
  t(
    `held items of a map with concurrency ${concurrency} ${concurrency > 1 ? 'give up' : 'keep'} their slots`,
    async () => {
      const items = [...'abcdef'];
      await open(({ map, step }) => map(items, (item) => step(item, () => act(item)), { concurrency }), undefined, [
        'a',
        'b',
        'd',
      ]);
      assert.equal(effects, concurrency > 1 ? ['c', 'e', 'f'] : []);
      await restart();
      down.clear();
      await after(orders().retry(KEY));
      assert.equal([await orders().result(KEY), effects.length], [items, 6]);
    },
  );

t('an unread event is a dead letter, and a step that succeeds after losing is logged', async () => {
  await open(({ race, step, sleep }) =>
    race({ book: () => step('book', () => slow('book')), late: () => sleep('late', 5000) }),
  );
  await after(orders().send(KEY, 'approved'), 60_000);
  assert.match(log(), /step "book" has succeeded after its branch lost/);
  assert.match(topology.deadLetters()[0]?.cause.message ?? '', /event "approved" is unread/);
  assert.equal((await parent()).early, []);
});

t("a call says when it joins the open run of another run's start", async () => {
  await open(({ call }) => call('ship', 'shipping', { type: 'start', partitionkey: 'k' }), packed);
  await after(orders().cancel(KEY));
  assert.match(log(), /call "ship" to shipping goes on/);
  await start();
  assert.match(log(), /gets the outcome of an earlier start/);
});

t('a call says when it finds no run, and calls a failed job no dead letter', async () => {
  const job = { type: 'start', partitionkey: 'k', data: { to: 'ada' } };
  await open(
    ({ call }) => Promise.all([call('a', 'shipping', { type: 'go', partitionkey: 'k' }), call('b', 'label', job)]),
    undefined,
    ['label ada'],
  );
  assert.match(log(), /finds no run/);
  assert.is((await parent()).error, 'call "b" failed: its job has used up its attempts: label ada is down');
});

const shipments = () => runsOf(topology, shipping);
const labels = () => runsOf(topology, label);
const scanned: Code = async ({ waitFor }) => (await waitFor('scanned')).data;
const shipsParcel: Code = ({ sleep, child }) =>
  sleep('soon', 5000).then(() => child('ship', shipping, null, { key: 'parcel' }));

t('a child with a key gets the events from before its start', async () => {
  await open(shipsParcel, scanned);
  await after(shipments().send('parcel', 'scanned', 'early'), 5000);
  assert.is((await parent()).result, 'early');
});

t('an open child with a key refuses other starts, and ends with its parent', async () => {
  await open(shipsParcel, scanned);
  await topology.advance(5000);
  await after(shipments().start(null, { key: 'parcel', id: 'other' }));
  await assert.rejects(shipments().result('parcel', { id: 'other' }), /shares its run with nobody/);
  await after(orders().cancel(KEY));
  assert.is((await shipments().get('parcel'))?.status, 'cancelled');
});

t("another run of the child's key holds the parent, and never gives it its result", async () => {
  await open(shipsParcel, scanned);
  await after(shipments().start(null, { key: 'parcel' }), 10_000);
  assert.match((await parent()).error ?? '', /"parcel".* another open run/);
  await after(shipments().send('parcel', 'scanned', 'foreign'), 60_000);
  assert.match((await parent()).error ?? '', /an ended run.* restart: true/);
  await restart([
    order,
    defineWorkflow({ name: 'shipping', version: 1, restart: true, run: (_, context) => scanned(context) }),
  ]);
  await after(orders().retry(KEY));
  await after(shipments().send('parcel', 'scanned', 'own'));
  assert.is((await parent()).result, 'own');
});

t("a parent that is cancelled leaves the other run of its child's key alone", async () => {
  await open(shipsParcel, scanned);
  await after(shipments().start(null, { key: 'parcel' }), 10_000);
  await after(orders().cancel(KEY));
  assert.equal([(await parent()).status, (await shipments().get('parcel'))?.status], ['cancelled', 'running']);
});

t('a job with a key waits for the open job of that key, also after a cancelled child has had it', async () => {
  await open(
    ({ sleep, child }) => sleep('soon', 5000).then(() => child('label', label, { to: 'ada' }, { key: 'l' })),
    undefined,
    ['label ada'],
  );
  await topology.advance(5000);
  await after(labels().start({ to: 'eve' }, { key: 'l', id: 'other' }));
  await assert.rejects(labels().result('l', { id: 'other' }), /shares its run with nobody/);
  await after(orders().cancel(KEY));
  down.clear();
  await labels().start({ to: 'bob' }, { key: 'l', delayMs: 20_000 });
  await after(start(), 10_000);
  assert.is((await parent()).status, 'held');
  await topology.advance(70_000);
  assert.equal([(await parent()).result, effects], ['label ada', ['label bob', 'label ada']]);
});

const pack = (who: unknown) => (who === 'child' ? slow('parcel') : who);
const PARCELS: Readonly<Record<string, RunPlugin>> = {
  job: defineJob({ name: 'parcel', retry, run: ({ data }) => pack(data) }),
  workflow: defineWorkflow({
    name: 'parcel',
    version: 1,
    restart: true,
    retry,
    run: ({ data }, { step }) => step('pack', () => pack(data)),
  }),
};

for (const [kind, parcel] of Object.entries(PARCELS)) {
  const parcels = () => runsOf(topology, parcel);
  const sendsParcel: Code = async (context) => {
    await undoable(context, 'charge');
    await context.child('send', parcel, 'child', { key: 'p', undo: (result) => act(`undo ${result}`) });
    await context.sleep('returns', HOUR);
  };
  const openParcel = () => open(sendsParcel, undefined, [], [order, parcel]);

  /** After the pause, the parent handles its cancel before the child's reply. */
  async function cancelLate(meanwhile: () => Promise<unknown>): Promise<void> {
    await openParcel();
    await topology.pause('order');
    await orders().cancel(KEY);
    await meanwhile();
    await after(parcels().start('other', { key: 'p' }));
    await after(Promise.resolve(topology.resume('order')));
  }

  t(`a ${kind} with a key is undone if it has finished and is replaced before its cancel arrives`, async () => {
    await cancelLate(() => topology.advance(20_000));
    assert.equal(effects, ['charge', 'parcel', 'undo parcel', 'undo charge']);
    assert.is(await parcels().result('p'), 'other');
  });

  t(`a replaced ${kind} that was cancelled without an effect is not undone`, async () => {
    await cancelLate(async () => {
      down.add('parcel');
      await topology.advance(20_000);
      await after(parcels().cancel('p'));
    });
    assert.equal(effects, ['charge', 'undo charge']);
  });

  t(`a replaced ${kind} that a cancel has reached during its work is undone`, async () => {
    await cancelLate(() => after(parcels().cancel('p'), 20_000));
    assert.equal(effects.slice(2), [kind === 'job' ? 'undo undefined' : 'undo parcel', 'undo charge']);
  });

  for (const wayOut of ['retry', 'cancel'])
    t(`a replaced ${kind} whose outcome is gone holds its parent until a ${wayOut}`, async () => {
      await cancelLate(async () => {
        await topology.advance(20_000);
        await after(parcels().start('other', { key: 'p' }), HOUR);
      });
      await restart([order, parcel]);
      assert.match((await parent()).error ?? '', /is held: .*no longer knows how it ended/);
      await after(wayOut === 'retry' ? orders().retry(KEY) : orders().cancel(KEY, { undo: false }));
      const expected = wayOut === 'retry' ? ['cancelled', 'undo undefined', 'undo charge'] : ['cancelled'];
      assert.equal([(await parent()).status, ...effects.slice(2)], expected);
    });

  for (const wayOut of ['retry', 'cancel'])
    t(`a ${kind} that has expired before its cancel arrives holds its parent until a ${wayOut}`, async () => {
      await openParcel();
      await topology.pause('order');
      await orders().cancel(KEY);
      await topology.advance(8 * 24 * HOUR);
      assert.is(await parcels().get('p'), undefined);
      await after(Promise.resolve(topology.resume('order')));
      assert.match((await parent()).error ?? '', /is held: it may have outlived its keepMs/);
      await after(wayOut === 'retry' ? orders().retry(KEY) : orders().cancel(KEY, { undo: false }));
      const expected = wayOut === 'retry' ? ['cancelled', 'undo undefined', 'undo charge'] : ['cancelled'];
      assert.equal([(await parent()).status, ...effects.slice(2)], expected);
    });

  t(`the log says so if a ${kind} is erased before its cancel arrives, and its undo cannot be decided`, async () => {
    await cancelLate(() => topology.advance(20_000).then(() => topology.erase('p')));
    assert.equal(effects, ['charge', 'parcel', 'undo charge']);
    assert.match(log(), /the undo of child "send" does not run/);
  });

  t(`a ${kind} with a key is cancelled when its parent is erased, and the key takes the next child`, async () => {
    await open(sendsParcel, undefined, ['parcel'], [order, parcel]);
    await after(topology.erase({ prefix: 'acme/' }), 20_000);
    assert.is((await parcels().get('p'))?.status, 'cancelled');
    down.clear();
    await after(start(), 2 * HOUR);
    assert.equal([(await parent()).status, effects], ['done', ['charge', 'charge', 'parcel']]);
  });

  t(`an erase frees the key for a ${kind}, and an erase of that child fails its parent`, async () => {
    await open(
      (context) => context.sleep('soon', 5000).then(() => sendsParcel(context)),
      undefined,
      [],
      [order, parcel],
    );
    await after(parcels().start('other', { key: 'p', delayMs: HOUR }), 5000);
    assert.is((await parent()).status, 'held');
    await after(topology.erase('p'), 5000);
    assert.is((await parcels().get('p'))?.event?.data, 'child');
    await after(topology.erase('p'));
    assert.equal([(await parent()).status, await parcels().get('p')], ['failed', undefined]);
  });

  t(`a ${kind} with a key stays with its parent when both pipelines are renamed`, async () => {
    await open(sendsParcel, undefined, ['parcel'], [order, parcel]);
    await topology.advance(20_000);
    const { clock, znodes } = topology;
    await topology.close();
    const pipelines = [
      { name: 'purchase', formerly: 'order', topic: 'order', handler: order },
      { name: 'packet', formerly: 'parcel', topic: 'parcel', handler: parcel },
    ];
    topology = await testTopology({ propagator: 'log', pipelines, clock, znodes, seed: ++starts });
    await after(parcels().start('other', { key: 'p', id: 'other' }));
    await assert.rejects(parcels().result('p', { id: 'other' }), /shares its run with nobody/);
    down.clear();
    await after(orders().retry(KEY), 20_000);
    await after(orders().cancel(KEY));
    assert.equal(effects, ['charge', 'parcel', 'undo parcel', 'undo charge']);
  });

  t(`a parent's retry does not repeat a ${kind} that has ended and is replaced meanwhile`, async () => {
    await open(sendsParcel, undefined, ['parcel'], [order, parcel]);
    await topology.advance(20_000);
    down.clear();
    await topology.pause('parcel');
    await parcels().cancel('p');
    await parcels().start('other', { key: 'p' });
    await after(orders().retry(KEY));
    await after(Promise.resolve(topology.resume('parcel')), 60_000);
    assert.equal([(await parent()).status, effects], ['failed', ['charge', 'undo charge']]);
  });
}

t('a retry continues the job of a parent that was renamed, and begins no other', async () => {
  const resumed: unknown[] = [];
  const upload = defineJob({
    name: 'upload',
    retry,
    async run(_, job) {
      resumed.push(job.resumed);
      await job.checkpoint('half');
      return act('upload');
    },
  });
  await open(({ child }) => child('upload', upload), undefined, ['upload'], [order, upload]);
  const { clock, znodes } = topology;
  await topology.close();
  const pipelines = [
    { name: 'purchase', formerly: 'order', topic: 'order', handler: order },
    { name: 'upload', topic: 'upload', handler: upload },
  ];
  topology = await testTopology({ propagator: 'log', pipelines, clock, znodes, seed: ++starts });
  down.clear();
  await after(orders().retry(KEY));
  assert.equal([(await parent()).status, resumed], ['done', [undefined, 'half']]);
});

t('a key that is no string holds the parent', async () => {
  await open(({ child }) => child('ship', shipping, null, { key: unchecked(17) }));
  assert.match((await parent()).error ?? '', /needs a string that is not empty for key/);
});

t.run();
