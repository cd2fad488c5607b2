/** Workflows in whole pipelines, on virtual time. */

import {
  defineTopic,
  NonRetryableError,
  RetryLaterError,
  type StandardSchema,
  UnavailableError,
} from '../../../../core/hooks/index.ts';
import {
  defineWorkflow,
  type ProvidedContext,
  retryRun,
  StepError,
  type WorkflowOptions,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow');
const [HOUR, DAY] = [3_600_000, 86_400_000];
type Run = (context: ProvidedContext) => Promise<unknown>;

let topology: TestTopology;
let calls: string[];
/** Assigning it is a deploy. */
let code: Run;
t.after.each(() => topology?.close());

async function open(run: Run, more: Partial<WorkflowOptions> = {}, handler: object = {}): Promise<void> {
  [calls, code] = [[], run];
  const base = { name: 'flow', startOn: 'start', cancelOn: 'cancel' };
  await openWith({ use: defineWorkflow({ ...base, run: (_event, context) => code(context), ...more }), ...handler });
}

async function openWith(handler: object): Promise<void> {
  const pipelines = [{ name: 'flow', topic: 'in', handler }];
  topology = await testTopology({ propagator: 'log', topics: { out: {} }, pipelines });
}

const send = (type: string, data?: unknown) => topology.publish('in', { type, partitionkey: 'k', data });
const state = async (): Promise<WorkflowRun> => unchecked((await topology.stateOf('flow', 'k')) ?? {});
const result = (data?: unknown): Promise<unknown> =>
  topology
    .request('in', { type: 'start', partitionkey: 'k', data }, { timeoutMs: DAY })
    .catch((error) => `${error.reason}: ${error.message}`);
const failure = async (): Promise<string> => String(await result());
/** Starts the run, unless it has begun. @returns why it is held */
async function hold(): Promise<string> {
  await send('start');
  await topology.advance(HOUR);
  const { status, error = '' } = await state();
  assert.is(status, 'held');
  return error;
}
const retry = () => retryRun(topology, 'flow', 'k');
const letters = () => topology.deadLetters('flow').map(({ cause }) => cause.message);
const note = (text: string) => () => void calls.push(text);
const undoable = ({ step }: ProvidedContext, name: string) =>
  step(name, () => calls.push(name), { undo: (count) => calls.push(`undo ${name} ${count}`) });
const never = () => new Promise<never>(() => {});

function schemaOf<Output>(read: (value: unknown) => Output | undefined): StandardSchema<unknown, Output> {
  const validate = async (given: unknown) => {
    const value = read(given);
    return value === undefined ? { issues: [{ message: 'is wrong' }] } : { value };
  };
  return { '~standard': { version: 1, vendor: 'test', validate } };
}
const NUMBER = schemaOf((value) => (typeof value === 'number' ? value : undefined));

t('a step runs once, after the earlier results are committed, and a repeated name is counted', async () => {
  await open(async ({ step }) => {
    const seen = [];
    for (let n = 0; n < 3; n += 1)
      seen.push(await step('look', async () => (await state()).steps.map(({ status }) => status).join()));
    return seen;
  });
  assert.equal(await result(), ['pending', 'done,pending', 'done,done,pending']);
  assert.equal(
    (await state()).steps.map(({ nth }) => nth),
    [undefined, 2, 3],
  );
});

t('a result is JSON from the start, and what run does to it is not stored', async () => {
  await open(async ({ step, sleep }) => {
    const made = await step('make', () => ({ at: new Date(0), list: [1] }));
    made.list.push(2);
    await sleep('pause', 1);
    return [typeof made.at, made.list];
  });
  assert.equal(await result(), ['string', [1, 2]]);
});

t('retries back off with one id, and the last failure is thrown into run', async () => {
  const seen: [string, number, number][] = [];
  await open(async ({ step }) => {
    const flaky = step(
      'flaky',
      ({ id, attempt }) => {
        seen.push([id, attempt, topology.clock.elapsedMs()]);
        throw attempt === 2 ? new RetryLaterError('busy', HOUR) : Object.assign(new Error('no'), { code: 'E_NO' });
      },
      { attempts: 3, onExhausted: 'throw', undo: note('undo') },
    );
    await flaky.catch((error) => calls.push(`${error instanceof StepError} ${error.step} ${error.code}`));
    throw new NonRetryableError('gave up');
  });
  assert.match(await failure(), /^failed: .*gave up/);
  const [[id, , firstMs = 0] = [], [, , secondMs = 0] = [], third] = seen;
  assert.ok(secondMs - firstMs >= 750 && secondMs - firstMs <= 1000);
  assert.equal(third, [id, 3, secondMs + HOUR]);
  assert.equal(calls, ['true flaky E_NO'], 'a step that is known to have failed is not undone');
  assert.match(topology.lines.join('\n'), /run "k": step "flaky" failed, and is retried: no/);
});

t('an outage uses no attempt until unavailableMs is over', async () => {
  const down = () => Promise.reject(new UnavailableError('down'));
  await open(({ step }) => step('call', down), { retry: { attempts: 1, unavailableMs: 2 * HOUR } });
  await send('start');
  await topology.advance(2 * HOUR - 1);
  assert.is((await state()).steps[0]?.attempts, 0);
  await topology.advance(60_001);
  assert.is((await state()).status, 'held');
});

for (const [title, options, handler, count] of [
  ["the handler's timeout", {}, {}, 5],
  ["the handler's timeout, with fewer attempts than the handler", { attempts: 2 }, {}, 2],
  ["the handler's timeout, with more attempts than the handler", { attempts: 3 }, { retry: { attempts: 1 } }, 3],
  ['its own timeout', { attempts: 2, timeoutMs: 100 }, {}, 2],
] as const) {
  t(`a step that hangs is aborted, counted and undone after ${title}`, async () => {
    const signals: AbortSignal[] = [];
    const hang = ({ signal }: { signal: AbortSignal }) => (signals.push(signal) ? never() : null);
    await open(
      ({ step }) => step('hang', hang, { ...options, onExhausted: 'throw', undo: (r) => calls.push(`undo ${r}`) }),
      {},
      handler,
    );
    assert.match(await failure(), /step "hang" failed: .*(took longer|timeoutMs|timed out)/);
    assert.equal(
      signals.map(({ aborted }) => aborted),
      Array(count).fill(true),
    );
    assert.equal([calls, letters()], [['undo undefined'], []]);
  });
}

t('a cancel during a backoff undoes the waiting step with undefined, then the others in reverse', async () => {
  await open(async (context) => {
    await Promise.all([undoable(context, 'a'), undoable(context, 'b')]);
    await context.step('c', () => Promise.reject(new Error('no')), { undo: (r) => calls.push(`undo c ${r}`) });
  });
  await send('start');
  await send('cancel');
  assert.match(await failure(), /^cancelled: /);
  assert.equal(calls, ['a', 'b', 'undo c undefined', 'undo b 2', 'undo a 1']);
});

t("an undo can use the variable that holds its step's result", async () => {
  await open(async ({ step }) => {
    const seat: string = await step('book', () => '12A', { undo: () => calls.push(seat) });
    throw new NonRetryableError('no flight');
  });
  await result();
  assert.equal(calls, ['12A']);
});

t('a cancel that comes before the start runs no step', async () => {
  await open((context) => undoable(context, 'a'));
  await send('cancel');
  assert.match(await failure(), /^cancelled: /);
  assert.equal(calls, []);
});

t('an approval in a backlog beats a timeout that came due after it was stored', async () => {
  await open(async ({ waitFor }) => (await waitFor('go', { timeoutMs: HOUR }))?.data ?? 'timeout');
  await send('start');
  topology.fail('flow', { at: 'handler', with: 'hang', times: 1 });
  await topology.advance(HOUR - 1000);
  await send('go', 'in time');
  await topology.advance(HOUR);
  assert.is(await result(), 'in time');
});

t('early events are taken in order, within a bound and keepMs; an ended run is forgotten', async () => {
  await open(async ({ waitFor, step }) => [(await waitFor('n')).data, await step('id', ({ id }) => id)], {
    keepMs: DAY,
  });
  await send('n', 'too old');
  await topology.advance(DAY);
  assert.is(await topology.stateOf('flow', 'k'), undefined);
  assert.match(letters().join(), /event "n" is unread: no run has started within keepMs$/);
  for (let n = 0; n <= 100; n += 1) await send('n', n);
  assert.match(letters().slice(1).join(), /^[^,]*no waitFor has asked for event "n", .* at most 100 early[^,]*$/);
  const [first, id] = unchecked<[string, string]>(await result());
  assert.is(first, 0);
  await topology.advance(DAY);
  assert.is(await topology.stateOf('flow', 'k'), undefined);
  await send('n', 'again');
  const [second, nextId] = unchecked<[string, string]>(await result());
  assert.equal([second, nextId === id], ['again', false]);
});

t('an event that does not match the schema of waitFor is refused, and the wait continues', async () => {
  await open(async ({ waitFor }) => (await waitFor('n', { schema: NUMBER })).data);
  await send('n', 'early');
  await send('start');
  await send('n', 'late');
  await send('n', 7);
  assert.is(await result(), 7);
  assert.is(letters().length, 2);
});

t("every replay gets the schema's output, and a wrong input or result is refused", async () => {
  const date = schemaOf((value) => (typeof value === 'number' ? new Date(value) : undefined));
  const topic = defineTopic('in', date, { reply: NUMBER });
  const use = defineWorkflow({
    name: 'flow',
    topic,
    startOn: 'start',
    keepMs: 1,
    async run({ data }, { sleep }) {
      await sleep('pause', 1);
      return data.getTime() || JSON.parse('"zero"');
    },
  });
  await openWith({ use });
  assert.match(String(await result('soon')), /^dead-letter: .*starts the run does not match its schema/);
  assert.is(await result(5), 5);
  await topology.advance(1);
  await send('start', 0);
  assert.match(await hold(), /the result of run does not match its schema/);
});

t('emit publishes once, through replays and a lost commit', async () => {
  await open(async ({ emit, sleep }) => {
    for (const data of [1, 2]) {
      emit('tell', 'out', { type: 'told', data });
      await sleep('pause', 10);
    }
  });
  topology.fail('flow', { at: 'commit', lost: 'reply', times: 2 });
  await result();
  assert.equal(
    topology.events('out').map(({ event }) => event.data),
    [1, 2],
  );
});

t('an emit to an unknown topic holds the run, and the error names the topic', async () => {
  await open(async ({ emit, sleep }) => {
    await sleep('pause', 1);
    emit('tell', 'nowhere', { type: 'told' });
  });
  assert.match(await hold(), /nowhere/);
});

t('an emit that cannot be committed is named, and the step before it is neither repeated nor undone', async () => {
  let topic = 'nowhere';
  await open(async (context) => {
    await undoable(context, 'charge');
    context.emit('tell', topic, { type: 'told' });
    await undoable(context, 'ship');
  });
  assert.match(await hold(), /no pipeline has the topic nowhere/);
  assert.equal(calls, ['charge']);
  topic = 'out';
  await retry();
  await result();
  assert.equal([calls, topology.events('out').length], [['charge', 'ship'], 1]);
});

t('a step after an emit runs once that is committed', async () => {
  await open(async ({ emit, step }) => {
    emit('tell', 'out', { type: 'told' });
    await step('count', () => calls.push(`${topology.events('out').length} emitted`));
  });
  await result();
  assert.equal(calls, ['1 emitted']);
});

t('a run whose emit cannot be committed can be cancelled', async () => {
  await open(async (context) => {
    await undoable(context, 'charge');
    context.emit('tell', 'nowhere', { type: 'told' });
  });
  await send('start');
  await topology.advance(HOUR);
  await send('cancel');
  assert.equal([(await state()).status, calls], ['cancelled', ['charge', 'undo charge 1']]);
});

t('a cancel that arrives during a step does not lose the emit after it', async () => {
  for (const [hasMore, status] of [
    [true, 'cancelled'],
    [false, 'done'],
  ] as const) {
    await open(async ({ step, emit, sleep }) => {
      await step('ship', () => topology.clock.wait(1000, new AbortController().signal));
      emit('tell', 'out', { type: 'shipped' });
      if (hasMore) await sleep('pause', DAY);
    });
    await send('start');
    await send('cancel');
    await topology.advance(HOUR);
    assert.equal([(await state()).status, topology.events('out').length], [status, 1]);
    await topology.close();
  }
});

t('deleting a run rejects its callers and their repeats, and its timer does not disturb the next run', async () => {
  await open(async ({ sleep }) => await sleep('pause', HOUR).then(() => topology.clock.elapsedMs()));
  const once = () =>
    topology
      .request('in', { type: 'start', id: 'once', partitionkey: 'k' }, { onDuplicate: 'reply', timeoutMs: DAY })
      .catch((error) => `${error.reason}: ${error.message}`);
  const deleting = topology.clock
    .wait(1000, new AbortController().signal)
    .then(() => topology.setState('flow', 'k', { state: null }));
  for (const outcome of [...(await Promise.all([result(), once()])), await once()])
    assert.match(String(outcome), /^cancelled: .*setState/);
  await deleting;
  const startedMs = topology.clock.elapsedMs();
  assert.ok(Number(await result()) >= startedMs + HOUR);
});

t('a repair that keeps the callers of a run leaves them waiting for its result', async () => {
  await open(async ({ sleep }) => await sleep('pause', HOUR).then(() => 'done'));
  const repairing = topology.clock
    .wait(1000, new AbortController().signal)
    .then(async () => await topology.setState('flow', 'k', { state: { ...(await state()), workflow: 'edited' } }));
  assert.equal([await result(), await repairing], ['done', undefined]);
});

t('a repair that leaves no valid run is refused, and names the field', async () => {
  await open(async ({ sleep }) => await sleep('pause', HOUR).then(() => 'done'));
  const repair = async (change: object): Promise<string> =>
    String(await topology.setState('flow', 'k', { state: { ...(await state()), ...change } }).catch(String));
  const repairing = topology.clock
    .wait(1000, new AbortController().signal)
    .then(async () => [
      await repair({ workflow: undefined }),
      await repair({ callers: null }),
      await repair({ status: 'finished' }),
      await repair({ steps: [{ name: 'a', status: 'done', undo: { status: 'skipped' } }] }),
    ]);
  assert.is(await result(), 'done');
  const fields = (await repairing).map((problem) => /schema: ([\w.]+): /.exec(problem)?.[1]);
  assert.equal(fields, ['workflow', 'callers', 'status', 'steps.0.undo.status']);
});

t('a kept promise that has already resolved can win a race as run ends', async () => {
  await open(async ({ waitFor, sleep, step }) => {
    const approval = waitFor('go').then(({ data }) => data);
    for (;;) {
      const winner = await Promise.race([approval, sleep('pause', HOUR)]);
      if (winner !== undefined) return winner;
      await step('remind', ({ attempt }) => assert.is(attempt, 2));
    }
  });
  await send('start');
  await topology.advance(HOUR);
  await send('go', 'yes');
  assert.is(await result(), 'yes');
});

t("firing a run's timer early ends the wait that it was set for, and no later one", async () => {
  await open(async ({ sleep }) => [await sleep('first', DAY), await sleep('second', HOUR)]);
  await send('start');
  const [{ name, data }] = (await topology.states('flow')[Symbol.asyncIterator]().next()).value.timers;
  for (const _ of ['click', 'stale click']) {
    await topology.setState('flow', 'k', { timers: { [name]: { afterMs: 0, data } } });
    await topology.advance(1);
    assert.equal(
      (await state()).steps.map(({ status }) => status),
      ['done', 'pending'],
    );
  }
  await topology.advance(DAY);
  assert.is((await state()).status, 'done');
});

const MISTAKES: readonly (readonly [RegExp, Run])[] = [
  [
    /step "x" failed: its work has run, but its result is not JSON \(m is a Map\)/,
    (c) => c.step<unknown>('x', () => ({ m: new Map() })),
  ],
  [/step "x" failed: .*a value is a Response/, (c) => c.step<unknown>('x', () => new Response(''))],
  [/step "x" failed: its work has run, but its result is too large/, (c) => c.step('x', () => 'x'.repeat(4_000_000))],
  [/step "y" is called inside step "x": call it from run/, (c) => c.step('x', () => c.step('y', note('y')))],
  [
    /step "x" is called while another .*: give each/,
    (c) => Promise.all([1, 2].map(() => c.step('x', note('x')))).catch(() => {}),
  ],
  [
    /waitFor "x" has no option "timeout": use timeoutMs, schema/,
    (c) => c.waitFor('x', unchecked<{ timeoutMs: number }>({ timeout: 5 })),
  ],
  [/waitFor "x" needs an object for its options/, (c) => c.waitFor('x', JSON.parse('5'))],
  [/step "x" has no option "retries": use attempts, /, (c) => c.step('x', note('x'), unchecked({ retries: 5 }))],
  [/step "x" needs a function for undo/, (c) => c.step('x', note('x'), unchecked({ undo: Promise.resolve() }))],
  [/emit "x" needs a topic and an event with a type/, async (c) => c.emit('x', 'out', JSON.parse('{}'))],
  [
    /emit "out" needs a topic and an event with a type/,
    async (c) => unchecked<{ emit(...all: unknown[]): void }>(c).emit('out', { type: 't' }),
  ],
  [
    /emit "x" has data that is not JSON \(n is a bigint\)/,
    async (c) => c.emit('x', 'out', { type: 't', data: { n: 1n } }),
  ],
  [/waitFor "cancel" would wait forever/, (c) => c.waitFor('cancel')],
  [/run awaits something other than step, sleep or waitFor: move it/, never],
  [/sleep "x" needs a finite number for ms, found NaN/, (c) => c.sleep('x', Number.NaN)],
  [
    /the event of emit "x" does not match/,
    async (c) => c.emit('x', defineTopic('out', NUMBER), JSON.parse('{"type":"t"}')),
  ],
];

for (const [message, run] of MISTAKES) {
  t(`a mistake is named, and holds the run: ${message.source}`, async () => {
    await open(async (context) => [await undoable(context, 'a'), await run(context), await undoable(context, 'b')]);
    assert.match(await hold(), message);
    assert.equal([calls, letters()], [['a'], []]);
  });
}

for (const [message, run] of [
  [/sleep "x" is not awaited/, async (c) => [void c.sleep('x', HOUR), await c.step('y', () => {})]],
  [/waitFor "x" is not awaited/, async (c) => void c.waitFor('x')],
  [/waitFor "y" is not awaited/, async (c) => ['y'].forEach(async (y) => [await c.waitFor(y), await undoable(c, y)])],
  [
    /nothing has awaited it yet: SyntaxError/,
    async (c) => [void c.sleep('x', 1).then(() => JSON.parse('bug')), await c.sleep('y', 2)],
  ],
  [
    /waitFor "z" is not awaited/,
    async (c) => [await Promise.race([c.sleep('x', 1)]), void Promise.all([c.waitFor('z')]), await c.sleep('y', 1)],
  ],
] satisfies [RegExp, Run][]) {
  t(`a run is done, with a warning: ${message.source}`, async () => {
    await open(async (context) => [await undoable(context, 'a'), await run(context)]);
    await result();
    assert.match(topology.lines.join('\n'), message);
    assert.equal([(await state()).status, calls], ['done', ['a']]);
  });
}

t('a failed step with a then, which run catches later, is logged only as a failed step', async () => {
  await open(async ({ step, sleep }) => {
    const parsed = step('x', () => JSON.parse('bug'), { attempts: 1, onExhausted: 'throw' }).then(String);
    await sleep('pause', 1);
    return await parsed.catch(() => 'caught');
  });
  assert.equal([await result(), topology.lines.length], ['caught', 1]);
});

t('a lost wait, a listener and a handled rejection get no warning', async () => {
  await open(async ({ waitFor, sleep }) => {
    const failing = () => sleep('pause', 1).then(() => JSON.parse('bug'));
    void waitFor('pause').then(note('paused'));
    for (const _ of [1, 2]) await Promise.race([waitFor('go'), sleep('pause', 1)]);
    await waitFor('go', { timeoutMs: 1 });
    await failing().finally(note('ended')).catch(note('caught'));
    await Promise.allSettled([failing(), (async () => await failing())()]);
  });
  assert.equal([await result(), topology.lines], [undefined, []]);
});

for (const [message, run] of [
  [/step "x" is not awaited.*put await/, async (c) => void c.step('x', note('x'))],
  [/step "x" is not awaited/, async (c) => ['x'].forEach(async (name) => void (await c.step(name, note('x'))))],
  [/the result of run is not JSON \(1 is NaN\)/, async () => Number.NaN],
  [/emit "x" needs a topic/, async (c) => c.emit('x', 'out', JSON.parse('{}'))],
] satisfies [RegExp, Run][]) {
  t(`a run that has returned is held, and a fix lets it end: ${message.source}`, async () => {
    await open(async (context) => [await undoable(context, 'a'), await run(context)]);
    assert.match(await hold(), message);
    code = (context) => undoable(context, 'a');
    await retry();
    assert.equal([await result(), calls], [1, ['a']]);
  });
}

const inTurn =
  (...names: string[]): Run =>
  async (context) => {
    for (const name of names) await (name === 'wait' ? context.waitFor('go') : undoable(context, name));
  };

t('a cancel runs the undos that a deploy has added', async () => {
  await open(async ({ step, waitFor }) => [await step('a', () => 1), await step('b', () => 2), await waitFor('go')]);
  await send('start');
  code = inTurn('a', 'b', 'wait');
  await send('cancel');
  assert.equal([(await state()).status, calls], ['cancelled', ['undo b 2', 'undo a 1']]);
});

t('after a deploy that lowers attempts, a step holds its run with its own error', async () => {
  const trying = (attempts: number): Run => {
    const options = { attempts, delayMs: HOUR, undo: note('undo') };
    return ({ step }) => step('call', () => Promise.reject(new Error('no')), options);
  };
  await open(trying(9));
  await send('start');
  code = trying(1);
  await topology.advance(DAY);
  assert.match(await hold(), /step "call" failed: no$/);
  assert.equal(calls, []);
});

for (const [dropped, end] of [
  ['step', 'cancel'],
  ['undo', 'cancel'],
  ['undo', 'go'],
] as const) {
  t(`the error for a dropped ${dropped} does not blame the code after it, when "${end}" ends the run`, async () => {
    await open(inTurn('a', 'b', 'wait'));
    await send('start');
    code = async (context) => {
      await undoable(context, 'a');
      if (dropped === 'undo') await context.step('b', () => 2);
      await context.waitFor('go');
      throw new NonRetryableError('not approved');
    };
    await send(end);
    assert.match(await hold(), /step "b" failed: run no longer reaches this step with an undo: deploy it again/);
  });
}

const refusing: Run = async (context) => {
  await undoable(context, 'a');
  await context.step('b', () => 2, { undo: () => Promise.reject(new NonRetryableError('refused')) });
};
const hanging: Run = async (context) => [
  await undoable(context, 'a'),
  await context.step('b', () => 2, { undo: never }),
];

for (const [title, broken, cause] of [
  ['a deploy has removed', inTurn('a', 'wait'), 'run no longer reaches this step'],
  ['fails for good', refusing, 'refused'],
  ['hangs', hanging, '.*took longer'],
] as const) {
  t(`an undo that ${title} holds the run and names the step, and a retry continues`, async () => {
    await open(inTurn('a', 'b', 'c', 'wait'));
    await send('start');
    code = async (context) => Promise.all([undoable(context, 'c'), broken(context)]);
    await send('cancel');
    const message = new RegExp(`the undo of step "b" failed: ${cause}`);
    assert.match(await hold(), message);
    await topology.advance(30 * DAY);
    assert.match(await hold(), message);
    assert.equal([letters(), calls.slice(3)], [[], ['undo c 3']]);
    code = inTurn('a', 'b', 'c', 'wait');
    await retry();
    assert.match(await failure(), /^cancelled: /);
    assert.equal(calls.slice(3), ['undo c 3', 'undo b 2', 'undo a 1']);
  });
}

t('a retry skips an undo that was marked as done by hand', async () => {
  await open(async (context) => [await refusing(context), await context.waitFor('go')]);
  await send('start');
  await send('cancel');
  const run = await state();
  unchecked<{ undo: { status: string } }>(run.steps[1]).undo.status = 'done';
  await topology.setState('flow', 'k', { state: run });
  await retry();
  assert.equal([(await state()).status, calls], ['cancelled', ['a', 'undo a 1']]);
});

t('a definition without startOn is refused', () => {
  assert.throws(() => defineWorkflow({ name: 'flow', startOn: '', run: async () => {} }), /flow needs startOn/);
});

t.run();
