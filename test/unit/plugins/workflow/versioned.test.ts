/** Runs with a `version`: what holds them, what undoes them, and the parts that all workflows have. */

import {
  type CloudEvent,
  defineHandler,
  fields,
  NonRetryableError,
  number,
  RetryLaterError,
} from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type ProvidedContext,
  retryRun,
  type StepContext,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, versioned');
const HOUR = 3_600_000;
type Run = (context: ProvidedContext, data: unknown) => Promise<unknown>;

let topology: TestTopology;
let calls: unknown[];
let starts = 1;
let isDown: boolean;
/** Assigning it is a deploy. */
let code: Run;
let bank: (event: CloudEvent) => unknown;
t.after.each(() => topology.close());

function configOf(settings: object, more: readonly object[] = []) {
  const retry = { attempts: 1 };
  const flow = defineWorkflow({
    name: 'flow',
    cancelOn: 'cancel',
    retry,
    run: ({ data }, context) => code(context, data),
    ...settings,
  });
  const use = defineHandler({ name: 'bank', retry, create: () => ({ handle: (event) => ({ reply: bank(event) }) }) });
  const pipelines = [
    { name: 'flow', topic: 'in', handler: flow },
    { name: 'bank', topic: 'bank', handler: use },
    ...more,
  ];
  return { propagator: 'log', topics: { out: {} }, pipelines };
}

async function open(run: Run, settings: object = {}, more: readonly object[] = []): Promise<void> {
  [calls, code, isDown] = [[], run, true];
  bank = ({ id, redriveof, type }) => (type === 'due' ? flaky({ id: String(redriveof ?? id) }) : calls.push(type));
  topology = await testTopology(configOf(settings, more));
}

async function restart(settings: object = {}): Promise<void> {
  const { clock, znodes } = topology;
  await topology.close();
  topology = await testTopology({ ...configOf(settings), clock, znodes, seed: ++starts });
}

function flaky({ id }: { readonly id: string }): string {
  calls.push(id);
  if (isDown) throw Object.assign(new Error('down'), { code: 'EDOWN' });
  return 'up';
}

const send = (type: string, data?: unknown, more = {}) =>
  topology.publish('in', { type, partitionkey: 'k', data, ...more });
const state = async (key = 'k'): Promise<WorkflowRun> => unchecked(await topology.stateOf('flow', key));
const status = async () => (await state()).status;
const retry = () => retryRun(topology, 'flow', 'k').then(() => topology.advance(1000));
const ask = (data?: unknown, more = {}) =>
  topology.request('in', { type: 'start', partitionkey: 'k', data, ...more }).catch(({ message }) => message);
const wait = (ms: number) => topology.clock.wait(ms, new AbortController().signal);
const log = () => topology.lines.join('\n');
const undoable = ({ step }: ProvidedContext, name: string) =>
  step(name, () => calls.push(name), { undo: () => calls.push(`undo ${name}`) });
const failedWork = () => topology.status().pipelines.flatMap(({ name, work }) => (work?.failed ? name : []));
const due = { type: 'due', partitionkey: 'b' };
const fail = (error: unknown): never => {
  throw error;
};

t('an exhausted step holds its run for good, and a retry keeps its id, its checkpoint and its events', async () => {
  await open(async ({ step, waitFor }) => {
    const action = async (call: StepContext) => [call.resumed ?? (await call.checkpoint(7)), flaky(call)];
    return [await step('a', action).catch(() => 'caught'), (await waitFor('go')).data];
  });
  await send('start');
  await send('go', 1);
  await topology.advance(200 * HOUR);
  const { error, stack, steps } = await state();
  assert.equal([await status(), error, steps[0]?.isHeld], ['held', 'step "a" failed: down', true]);
  assert.match(stack ?? '', /at flaky/);
  assert.match(log(), /it is held until you retry or cancel it/);
  assert.equal(await topology.countStates('flow', { by: 'version' }), { 1: 1 });
  await retry();
  assert.is(await status(), 'held');
  isDown = false;
  await retry();
  assert.equal([(await state()).result, new Set(calls).size, topology.deadLetters()], [[[7, 'up'], 1], 1, []]);
  assert.match((await retry().catch(String)) ?? '', /is done: you can only retry a held run/);
});

const BUGS: Record<string, Run> = {
  'a plain error': async () => fail(new Error('bug')),
  'an error in an item': ({ map, waitFor }) =>
    map([0, 1], async (n) => (n ? fail(new Error('bug')) : await waitFor('never'))),
  'an error in a branch': ({ race, waitFor }) => race({ a: () => waitFor('never'), b: () => fail(new Error('bug')) }),
  'a plain await': () => new Promise(() => {}),
  'a wrong option': ({ step }) => step('x', () => {}, unchecked({ retries: 1 })),
  'a result that is no JSON': async () => new Map(),
  'an emit to an unknown topic': async ({ emit }) => emit('x', 'nowhere', { type: 'x' }),
  'a plain await in a branch': ({ race, sleep }) => race({ a: () => wait(50), late: () => sleep('late', 9 * HOUR) }),
};
for (const [name, bug] of Object.entries(BUGS))
  t(`${name} holds a run, and only a cancel undoes it`, async () => {
    await open((context) => undoable(context, 'a').then(() => bug(context, null)));
    await send('start');
    await topology.advance(HOUR);
    assert.equal([await status(), calls, topology.deadLetters()], ['held', ['a'], []]);
    await topology.setState('flow', 'k', { timers: { cancel: { afterMs: 0 } } });
    assert.equal([await status(), calls], ['cancelled', ['a', 'undo a']]);
  });

t('a declared error undoes a run, and then calls onFailure, whose own failure only sets problem', async () => {
  const onFailure = ({ code, name }: Error & { code?: string }, { data }: CloudEvent) =>
    fail(new Error(`${calls.push([name, code, data])}`));
  const refuse = () => fail(Object.assign(new NonRetryableError('no'), { code: 'ENO' }));
  await open((context) => undoable(context, 'a').then(() => context.step('b', refuse)), { onFailure });
  assert.match(String(await ask(5)), /step "b" failed: no$/);
  assert.equal(calls, ['a', 'undo a', ['StepError', 'ENO', 5]]);
  assert.equal(await topology.countStates('flow', { by: 'problem' }), { 'onFailure failed: 3': 1 });
  await topology.setState('flow', 'k', { timers: { retry: { afterMs: 0 } }, labels: { status: 'running' } });
  assert.equal([await status(), calls.length], ['failed', 3]);
});

for (const [change, names, reason] of [
  ['adds', ['a', 'new'], /asks for step "new".*version/],
  ['drops', [], /does not ask for step "a".*version/],
] as const)
  t(`a deploy that ${change} a past step holds the run before any effect, until a rollback and a retry`, async () => {
    const codeOf =
      (all: readonly string[]): Run =>
      async (context) => {
        await Promise.all([...all.map((name) => undoable(context, name)), context.waitFor('go')]);
        await undoable(context, 'z');
      };
    await open(codeOf(['a']));
    await send('start');
    code = codeOf(names);
    await send('go');
    assert.match((await state()).error ?? '', reason);
    code = codeOf(['a']);
    await send('other');
    assert.equal([await status(), calls], ['held', ['a']]);
    await retry();
    assert.equal([await status(), calls], ['done', ['a', 'z']]);
  });

t('a step that waits for its retry does not run with code that no longer fits', async () => {
  await open(({ step }) => step('a', flaky, { attempts: 2 }));
  await send('start');
  code = ({ step }) => Promise.all([step('a', flaky), step('new', flaky)]);
  await topology.advance(HOUR);
  assert.equal([await status(), calls.length], ['held', 1]);
});

t('a run keeps the version that it began with, and older code holds it', async () => {
  await open(({ waitFor, version }) => waitFor('go').then(() => version));
  await send('start', 0, { partitionkey: 'old' });
  await restart({ version: 2 });
  await send('start');
  await restart({ version: 1 });
  await send('go');
  assert.match((await state()).error ?? '', /the run has version 2, and the code has 1/);
  await restart({ version: 3 });
  await retry();
  await send('go', 0, { partitionkey: 'old' });
  assert.equal([(await state()).result, (await state('old')).result], [2, 1]);
});

t('after a rollback, a cancel does not undo a newer run with the older code', async () => {
  const chargeAt =
    (provider: string): Run =>
    ({ step, waitFor }) =>
      step('charge', () => {}, { undo: () => calls.push(`refund at ${provider}`) }).then(() => waitFor('go'));
  await open(chargeAt('new'), { version: 2 });
  await send('start');
  code = chargeAt('old');
  await restart({ version: 1 });
  await send('cancel');
  assert.equal([await status(), calls], ['held', []]);
  assert.match((await state()).error ?? '', /the run has version 2, and the code has 1/);
  code = chargeAt('new');
  await restart({ version: 2 });
  await retry();
  assert.equal([await status(), calls], ['cancelled', ['refund at new']]);
});

for (const [parents, size] of [
  [102, 1],
  [9, 3_900_000],
] as const)
  t(`a child that cannot reply to ${parents} parents holds the rest, and undoes none`, async () => {
    await open(async ({ key, call, waitFor }) =>
      key === 'k'
        ? await waitFor('go').then(() => 'x'.repeat(size))
        : (await call('shared', 'in', { type: 'start', partitionkey: 'k' }, { undo: () => calls.push(key) })) ===
          'x'.repeat(size),
    );
    for (let n = 0; n < parents; n += 1) await send('start', 0, { partitionkey: `p${n}` });
    await send('go');
    assert.equal(await topology.countStates('flow', { by: 'status' }), { done: parents - 1, held: 2 });
    const held: string[] = [];
    for await (const { key } of topology.states('flow', { where: { status: 'held' } })) held.push(key);
    const [retried = '', cancelled] = held;
    await retryRun(topology, 'flow', retried);
    await send('cancel', 0, { partitionkey: cancelled });
    await topology.advance(1000);
    assert.equal([(await state(retried)).result, calls], [true, [cancelled]]);
  });

for (const [what, topic, wrong] of [
  ['type', 'mail', { type: 'due' }],
  ['data', 'mail', { data: 'nobody' }],
  ['topic', 'bank', { type: 'due' }],
] as const)
  t(`a retry sends a call whose ${what} is corrected, and leaves no dead letter`, async () => {
    const run = ({ data: to }: CloudEvent) => (to === 'ada' ? calls.push(to) : fail(new Error('no such user')));
    const mail = { name: 'mail', topic: 'mail', handler: defineJob({ name: 'mail', retry: { attempts: 1 }, run }) };
    const right = { type: 'start', partitionkey: 'm', data: 'ada' };
    await open(({ call }) => call('mail', topic, { ...right, ...wrong }), {}, [mail]);
    await send('start');
    await retry();
    assert.is(await status(), 'held');
    [calls, code] = [[], ({ call }) => call('mail', 'mail', right)];
    await retry();
    assert.equal([await status(), calls], ['done', ['ada']]);
    assert.equal(failedWork(), []);
  });

t('a corrected call keeps its idempotency key through a restart, and the others are redriven', async () => {
  const both =
    (data: number): Run =>
    ({ call }) =>
      Promise.all([call('a', 'bank', { ...due, data }), call('b', 'bank', { ...due, data: 5 })]);
  await open(both(1));
  bank = ({ id, redriveof, data }) => flaky({ id: String(redriveof ?? id) }) && data;
  await send('start');
  assert.equal(failedWork(), ['flow', 'bank']);
  assert.is(topology.status().pipelines[0]?.tasks?.lastRetry, undefined);
  const ids = calls.splice(0).sort();
  [isDown, code] = [false, both(2)];
  await restart();
  await retry();
  assert.equal([(await state()).result, calls.sort()], [[2, 5], ids]);
  assert.equal(failedWork(), []);
});

for (const [when, hours, checkpointed] of [
  ['with other data', 1, 7],
  ['once the job is forgotten', 200, null],
] as const)
  t(`a failed job keeps its id if its call is retried ${when}`, async () => {
    const job = defineJob({
      name: 'mail',
      retry: { attempts: 1 },
      keepMs: 168 * HOUR,
      run: ({ data }, call) => call.checkpoint(7).then(() => [flaky(call), data, call.resumed ?? null]),
    });
    const mail: Run = ({ call }) => call('mail', 'mail', { type: 'start', partitionkey: 'm', data: isDown });
    await open(mail, {}, [{ name: 'mail', topic: 'mail', handler: job }]);
    await send('start');
    await topology.advance(hours * HOUR);
    isDown = false;
    await retry();
    assert.equal(calls, [calls[0], calls[0]]);
    assert.equal((await state()).result, ['up', false, checkpointed]);
  });

for (const name of ['id', 'partitionkey'])
  t(`a call whose ${name} differs in each replay keeps its idempotency key, until you discard its letter`, async () => {
    let replays = 0;
    await open(({ call }) => call('a', 'bank', { ...due, [name]: `${++replays}`, data: replays }));
    await send('start');
    await retry();
    assert.equal(calls, [calls[0], calls[0]]);
    assert.match(log(), /call "a" now has another id or key/);
    isDown = false;
    await topology.redrive('bank', { to: 'out' });
    await retry();
    assert.equal([await status(), calls.length, new Set(calls).size], ['done', 3, 2]);
  });

t('with restart, a start during the held undo of a failed run runs next', async () => {
  const subscribe: Run = async ({ step }, card) => {
    await step('seat', () => {}, { undo: (_, call) => flaky(call) });
    return card === 'good' ? card : fail(new NonRetryableError('declined'));
  };
  await open(subscribe, { restart: true });
  await send('start', 'bad');
  await send('cancel');
  await send('start', 'good');
  assert.is(await status(), 'held');
  isDown = false;
  await retry();
  assert.equal([await status(), (await state()).result, calls.length], ['done', 'good', 2]);
});

for (const [type, ending, last] of [
  ['go', 'done', 'ship'],
  ['cancel', 'cancelled', 'undo new'],
] as const)
  t(`a run that gets "${type}" in an old process of a rolling deploy continues in a new one`, async () => {
    const old: Run = ({ waitFor, step }) => waitFor('go').then(() => step('ship', () => calls.push('ship')));
    const next: Run = (context) => undoable(context, 'new').then(() => old(context, null));
    await open(next, { version: 2 });
    await send('start');
    code = old;
    await restart();
    await send(type);
    await topology.advance(HOUR);
    assert.equal([await status(), calls], ['held', ['new']]);
    assert.equal(log().match(/it is held until [^:]*/g), ['it is held until a process with version 2 has it']);
    await retry();
    code = next;
    await restart({ version: 2 });
    await topology.advance(5 * 60_000);
    assert.equal([await status(), calls], [ending, ['new', last]]);
  });

t('a run that its own code holds stays held through a rollback and a deploy', async () => {
  await open(async () => (isDown ? fail(new Error('a bug')) : null), { version: 2 });
  await send('start');
  await restart();
  await send('other');
  isDown = false;
  await restart({ version: 2 });
  await topology.advance(HOUR);
  assert.is(await status(), 'held');
});

t('more steps than one commit holds still fit after a restart, and one retry releases them all', async () => {
  await open(({ step }) => Promise.all(Array.from({ length: 450 }, (_, n) => step(`${n}`, flaky))));
  await send('start');
  await restart();
  isDown = false;
  await retry();
  assert.equal([await status(), calls.length], ['done', 900]);
});

t('an undo that fails holds the run, and a retry continues the undo', async () => {
  await open(async (context) => {
    await undoable(context, 'a');
    await context.step('b', () => {}, { undo: () => flaky({ id: 'undo b' }) });
    await context.step('c', () => flaky({ id: 'c' }), { undo: () => calls.push('undo c') });
  });
  await send('start');
  await send('cancel');
  assert.match(`${await status()}: ${(await state()).error}`, /^held: .*the undo of step "b" failed: down/);
  isDown = false;
  await retry();
  assert.equal([await status(), calls], ['cancelled', ['a', 'c', 'undo b', 'undo b', 'undo a']]);
});

t('a held run that is written back stays held, and its step can be finished by hand', async () => {
  await open(async ({ step }) => [await step('a', flaky), await step('b', () => 2)]);
  await send('start');
  const held = await state();
  await topology.setState('flow', 'k', { state: held });
  assert.equal(await state(), held);
  await topology.setState('flow', 'k', {
    state: { ...held, steps: [{ ...held.steps[0], status: 'done', result: 1 }] },
  });
  assert.equal((await state()).result, [1, 2]);
});

t('onExhausted throw allows a fallback, with the original code among the causes', async () => {
  const options = { onExhausted: 'throw' } as const;
  await open(async ({ step, call }) => [
    await step('a', flaky, options).catch(({ code }) => code),
    await call('b', 'bank', due, options).catch(({ cause }) => cause.code),
  ]);
  assert.equal(await ask(), ['EDOWN', 'EDOWN']);
  await topology.advance(HOUR);
  await topology.redrive('bank');
  assert.match(log(), /1 redriven requests have no caller any more/);
});

t('a child that fails gives its code, and knows its parent', async () => {
  const refuse = () => fail(Object.assign(new NonRetryableError('no'), { code: 'ENO' }));
  await open(async ({ key, step, call }) =>
    key === 'child'
      ? await step('a', refuse)
      : [
          await call('a', 'in', { type: 'start', partitionkey: 'child' }).catch(({ cause }) => cause.code),
          await call('b', 'bank', due).catch(({ cause }) => cause.code),
        ],
  );
  bank = refuse;
  assert.equal([await ask(), (await state('child')).parent], [['ENO', 'ENO'], { pipeline: 'flow', key: 'k' }]);
});

const REPAIRS: Record<string, () => Promise<unknown>> = {
  'a retry': retry,
  'a redrive': () => topology.redrive('bank'),
  'a retry without the letter': () => topology.redrive('bank', { to: 'out' }).then(retry),
  'a redrive and a retry at once': async () => {
    await topology.pause('bank');
    await topology.redrive('bank');
    await retry();
    await topology.resume('bank');
  },
};
for (const [name, repair] of Object.entries(REPAIRS))
  t(`${name} continues a held call, once and with one idempotency key`, async () => {
    await open(({ call }) => call('charge', 'bank', due));
    await send('start');
    await topology.advance(HOUR);
    assert.match((await state()).stack ?? '', /at flaky/);
    await restart();
    await repair();
    await topology.advance(HOUR);
    assert.is(await status(), 'held');
    isDown = false;
    await repair();
    await topology.advance(HOUR);
    assert.equal([(await state()).result, calls.length, new Set(calls).size, topology.deadLetters()], ['up', 3, 1, []]);
  });

t('the undo of a call gets its reply, also one that comes after the cancel', async () => {
  await open(({ call }) => call('a', 'bank', { type: 'charge' }, { undo: (reply) => calls.push(`undo ${reply}`) }));
  await topology.pause('bank');
  await send('start');
  await send('cancel');
  await topology.resume('bank');
  assert.equal([await status(), calls], ['cancelled', ['charge', 'undo 1']]);
});

t('a cancelled child that has not started never starts', async () => {
  await open(({ call }) => call('a', 'bank', due, { cancelWith: 'stop' }));
  await topology.pause('bank');
  await send('start');
  await send('cancel');
  await restart();
  await topology.resume('bank');
  assert.equal(calls, ['stop']);
});

t('race waits for a running loser, leaves its events, and undoes it only with the run', async () => {
  await open(async ({ race, step, sleep, waitFor, show }) => {
    const { winner } = await race({
      slow: () =>
        step('slow', () => wait(5000).then(() => 'result'), { undo: (one) => calls.push(one) }).then(() =>
          calls.push('never'),
        ),
      twice: async () => [await waitFor('x'), await waitFor('x')],
      late: () => sleep('late', 1000),
    });
    show([winner, (await waitFor('x')).data]);
    await waitFor('never');
  });
  await send('start');
  await send('x', 1, { id: 'first' });
  await topology.advance(2000);
  await send('x', 2);
  assert.is((await state()).shown, undefined);
  await topology.advance(3000);
  assert.equal([(await state()).shown, calls], [['late', 2], []]);
  assert.match(log(), /branch "twice" has lost its race, after it had taken event "first"/);
  await send('cancel');
  assert.equal(calls, ['result']);
});

t('a plain await is reported while a lost wait is open, and undoes nothing', async () => {
  await open(async (context) => {
    await undoable(context, 'a');
    await Promise.race([context.waitFor('x'), context.sleep('late', HOUR)]);
    await new Promise(() => {});
  });
  await send('start');
  await send('x');
  assert.match((await state()).error ?? '', /awaits something other than step/);
  await topology.advance(2 * HOUR);
  assert.equal(calls, ['a']);
});

t('a wait that has lost a Promise.race passes its event on to its repeat', async () => {
  await open(async ({ waitFor, sleep }) => {
    await Promise.race([waitFor('x'), sleep('a', 10)]);
    await sleep('b', 1000);
    return (await waitFor('x', { timeoutMs: 1000 }))?.data;
  });
  await send('start');
  await topology.advance(500);
  await send('x', 1);
  assert.is(await ask(), 1);
});

t('helpers in Promise.all that wait for the same type after their own steps each take one event', async () => {
  await open(({ sleep, waitFor }) =>
    Promise.all(
      [2, 1, 3].map(async (hours) => {
        await sleep(`notice ${hours}`, hours * HOUR);
        return (await waitFor('approved')).data;
      }),
    ),
  );
  await send('start');
  await topology.advance(3 * HOUR);
  assert.is(await status(), 'running');
  await send('approved', 'first');
  await restart();
  for (const data of ['second', 'third']) await send('approved', data);
  assert.equal(await ask(), ['second', 'first', 'third']);
});

t('a wait that may have lost a Promise.race inside a helper gets a warning', async () => {
  await open(async ({ sleep, waitFor }) => {
    const approval = async () => await waitFor('approved');
    while (!(await Promise.race([approval(), sleep('pause', HOUR)])));
  });
  await send('start');
  assert.not.match(log(), 'Promise.race');
  await topology.advance(HOUR);
  assert.match(log(), /waitFor "approved" gets an event only after an earlier wait.*lost a Promise.race.*use race/);
});

t('a hold ends when its branch loses a race', async () => {
  await open(
    async ({ race, step, sleep }) =>
      (await race({ a: () => step('a', flaky), late: () => sleep('late', HOUR) })).winner,
  );
  await send('start');
  assert.is(await status(), 'held');
  await topology.advance(HOUR);
  assert.is((await state()).result, 'late');
});

t('a start with other data changes nothing, and says so', async () => {
  await open(async (_, data) => data, { input: fields({ n: number() }) });
  assert.match(String(await ask({ n: 'x' })), /does not match its schema/);
  assert.equal([await ask({ n: 1 }), await ask({ n: 1 })], [{ n: 1 }, { n: 1 }]);
  assert.match(String(await ask({ n: 2 })), /a run with other data/);
  await send('start', { n: 3 });
  assert.match(log(), /a run with other data/);
});

t('with restart, a start replaces an ended run, and one that is sent again starts nothing', async () => {
  await open(
    async ({ step, show }, data) => {
      if (data === 1) show('first');
      return await step(`step ${data}`, () => calls.push(data));
    },
    { restart: true },
  );
  await send('early');
  for (const n of [1, 2, 1, 2]) await send('start', n, { id: `${n}` });
  const { steps, early, shown } = await state();
  assert.equal([calls, steps.map(({ name }) => name), early, shown], [[1, 2], ['step 2'], [], undefined]);
  assert.match(String(await ask(1, { id: '1' })), /it was sent before/);
});

t('a run keeps its priority after a wait', async () => {
  await open(({ key, waitFor, step }) => waitFor('go').then(() => step('a', () => calls.push(key))), {
    priorities: true,
    concurrency: 1,
  });
  await topology.pause('flow', { only: 'tasks' });
  for (const priority of [5, 3, 1]) {
    await send('start', 0, { partitionkey: `${priority}`, priority });
    await send('go', 0, { partitionkey: `${priority}` });
  }
  await topology.resume('flow');
  assert.equal(calls, ['1', '3', '5']);
});

t('each tick starts a run with keyPerTick, and the start names what a schedule lacks', async () => {
  const ticks = (name: string, options: object) => ({
    name,
    topic: 'in',
    generator: { use: 'cron', options: { schedule: '0 * * * *', ...options } },
  });
  await open(async () => {}, {}, [ticks('good', { keyPerTick: true, type: 'start' }), ticks('bad', {})]);
  assert.match(log(), /pipeline bad .*add keyPerTick: true and type: "start"/);
  assert.not.match(log(), /pipeline good/);
  await topology.advance(2 * HOUR);
  assert.equal(await topology.countStates('flow', { by: 'status' }), { done: 2 });
});

for (const settings of [{}, { restart: true }])
  t(
    `a start with other data is a dead letter, also right after a plain repeat, with [${Object.keys(settings)}]`,
    async () => {
      await open(({ waitFor }) => waitFor('go'), settings);
      await send('start', 1);
      await send('start', 1);
      assert.equal(topology.deadLetters(), []);
      await send('start', 2, { id: 'third' });
      assert.match(JSON.stringify(topology.deadLetters()), /"id":"third".*other data/);
    },
  );

t('a step with one attempt can wait for days without using it, and a cancel ends that wait', async () => {
  await open(({ step }) =>
    step('poll', ({ attempt }) => {
      calls.push(attempt);
      throw new RetryLaterError('not yet', 48 * HOUR, { usesAttempt: false });
    }),
  );
  await send('start');
  await topology.advance(100 * HOUR);
  assert.equal([calls, await status()], [[1, 1, 1], 'running']);
  await send('cancel');
  assert.is(await status(), 'cancelled');
});

t.run();
