/** Parallel steps, children, races in loops, deploys with bugs, and runs that no single commit holds. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { NonRetryableError } from '../../../../core/hooks/index.ts';
import {
  defineWorkflow,
  type ProvidedContext,
  retryRun,
  type StepContext,
  StepError,
  type WorkflowRun,
} from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, long runs');
const HOUR = 3_600_000;
type Run = (context: ProvidedContext) => Promise<unknown>;

let topology: TestTopology;
let calls: string[];
/** Assigning it is a deploy. */
let code: Run;
t.after.each(() => topology.close());

async function open(run: Run, config: object = {}, settings: object = {}): Promise<void> {
  [calls, code] = [[], run];
  const handler = defineWorkflow({
    name: 'flow',
    startOn: 'start',
    cancelOn: 'cancel',
    run: (_, context) => code(context),
  });
  const pipelines = [{ name: 'flow', topic: 'in', handler: { use: handler, ...settings } }];
  topology = await testTopology({ propagator: 'log', topics: { out: {} }, pipelines, ...config });
}

const send = (type: string, data?: unknown) => topology.publish('in', { type, partitionkey: 'k', data });
const state = async (key = 'k'): Promise<WorkflowRun> => unchecked(await topology.stateOf('flow', key));
const result = () =>
  topology.request('in', { type: 'start', partitionkey: 'k' }, { timeoutMs: 9 * HOUR }).catch(({ reason }) => reason);
const problems = async () => Object.keys(await topology.countStates('flow', { by: 'problem' }));
const slow = ({ signal }: StepContext) => topology.clock.wait(HOUR, signal);
const undoable = ({ step }: ProvidedContext, name: string) =>
  step(name, () => calls.push(name), { undo: () => calls.push(`undo ${name}`) });

t('a sleep beats a step of an hour, and the run ends after that step', async () => {
  await open(({ step, sleep, now }) =>
    Promise.race([step('slow', slow, { timeoutMs: 2 * HOUR }), sleep('patience', 10).then(now)]),
  );
  const startMs = topology.clock.now();
  assert.equal([await result(), (await state()).endedAtMs], [startMs + 10, startMs + HOUR]);
});

t('a cancel aborts only steps with abortOnCancel, and their undos can emit', async () => {
  await open(({ step, emit }) =>
    Promise.all(
      [true, false].map((abortOnCancel) =>
        step(`${abortOnCancel}`, (call) => slow(call).then(() => 'finished'), {
          abortOnCancel,
          timeoutMs: 2 * HOUR,
          undo: (type = 'aborted') => emit('undone', 'out', { type }),
        }),
      ),
    ),
  );
  await send('start');
  await send('cancel');
  assert.equal(
    [await result(), topology.events('out').map(({ event }) => event.type)],
    ['cancelled', ['finished', 'aborted']],
  );
});

t(
  "a step has its checkpoint, its caller's async context and an id for a header, and its error keeps its causes",
  async () => {
    const storage = new AsyncLocalStorage<string>();
    const action = async ({ id, checkpoint, resumed }: StepContext) => {
      calls.push(`${storage.getStore()} ${resumed} ${new Headers({ id }).get('id') === id}`);
      await checkpoint('half');
      throw Object.assign(new Error('no', { cause: new RangeError('deep') }), { code: 11_000 });
    };
    await open(async ({ step, log }) => {
      log.info('begun');
      return await storage
        .run('ada', () => step('支払い\n', action, { attempts: 2, onExhausted: 'throw' }))
        .catch(({ code, cause }) => [code, String(cause)]);
    });
    assert.equal(
      [await result(), calls],
      [
        [11_000, 'RangeError: deep'],
        ['ada undefined true', 'ada half true'],
      ],
    );
    assert.is(topology.lines.filter((line) => line.includes('begun')).length, 1);
  },
);

t('sleepUntil takes a Date, a number or a string, and a time in the past is over at once', async () => {
  await open(async ({ sleepUntil, now }) => {
    const [startMs, hours] = [now(), [] as number[]];
    for (const time of [new Date(startMs + HOUR), startMs + 2 * HOUR, new Date(startMs + 3 * HOUR).toISOString(), 0]) {
      await sleepUntil('next', time);
      hours.push(Math.round((now() - startMs) / HOUR));
    }
    return hours;
  });
  assert.equal(await result(), [1, 2, 3, 3]);
});

t('each step has its own stream, a retry resets it, and a replay writes nothing', async () => {
  const action = async ({ write, attempt }: StepContext) => {
    await write(attempt);
    if (attempt === 1) throw new Error('no');
  };
  await open(async ({ step }) => [await step('a', action), await step('b', ({ write }) => write('hi'))]);
  topology
    .stream('flow', 'k')
    .subscribe(({ task, type, data }) => calls.push(`${task} ${type === 'data' ? data : type}`));
  await result();
  await topology.advance(1000);
  assert.equal(calls, ['a 1', 'a reset', 'a 2', 'a end', 'b hi', 'b end']);
});

t('limits count the steps of one run, and the wait for them is not part of a timeout', async () => {
  const run: Run = ({ map, step, now }) =>
    map('abcde', (name) => step(name, slow, { timeoutMs: 1.5 * HOUR }).then(now));
  await open(run, {}, { limits: { concurrent: 2 } });
  const startMs = topology.clock.now();
  const ends: number[] = unchecked(await result());
  assert.equal(
    ends.map((atMs) => Math.round((atMs - startMs) / HOUR)),
    [1, 1, 2, 2, 3],
  );
});

t("a StepError's code compiles as a string and as a number", async () => {
  await open(async () => {
    const error: unknown = new StepError('no', { step: 'a', code: 'id' });
    const textOf = (failed: StepError): string | undefined => failed.code;
    return error instanceof StepError && [error.code?.length, error.code === 11_000, textOf(error)];
  });
  assert.equal(await result(), [2, false, 'id']);
});

t('a running run keeps 10,000 early events beyond keepMs, and refuses one more', async () => {
  await open(async ({ sleep, waitFor }) => {
    await sleep('eight days', 192 * HOUR);
    const taken = [await waitFor('item', { match: { n: 9999 } }), await waitFor('item'), await waitFor('item')];
    return taken.map(({ data }) => data);
  });
  await send('start');
  await topology.publish(
    'in',
    Array.from({ length: 10_001 }, (_, n) => ({ type: 'item', partitionkey: 'k', data: { n } })),
  );
  const { early, earlyLeftOut = 0 } = await state();
  assert.is(early.length + earlyLeftOut, 10_000);
  assert.match(topology.lines.join(), 'keeps at most 10000 early events');
  await topology.advance(193 * HOUR);
  assert.equal(await result(), [{ n: 9999 }, { n: 0 }, { n: 1 }]);
});

t('a race in a loop gets the events that came during its step, in order', async () => {
  await open(async ({ waitFor, step }) => {
    const items = [];
    for (;;) {
      const { type, data } = await Promise.race([waitFor('checkout'), waitFor('added')]);
      if (type === 'checkout') return items;
      items.push(data);
      await step('price', slow, { timeoutMs: 2 * HOUR });
    }
  });
  await send('start');
  for (const n of [1, 2, 3]) await send('added', n);
  await send('checkout');
  await send('added', 4);
  assert.equal(await result(), [1, 2, 3]);
});

t("waits for one type each get their own event, which the starting event's schema lets through", async () => {
  await open(
    async ({ waitFor }) =>
      (await Promise.all([waitFor('go', { match: { n: 2 } }), waitFor('go'), waitFor('go')])).map(({ data }) => data),
    { schemas: { in: { schema: { type: 'string' }, types: ['start'] } } },
  );
  assert.match(String(await send('start', 5).catch(String)), /schema/);
  await send('start', 'valid');
  for (const n of [1, 2, 3]) await send('go', { n });
  assert.equal((await state()).result, [{ n: 2 }, { n: 1 }, { n: 3 }]);
});

for (const hours of [2.5, 3.5, 5.5])
  t(`a lost wait passes its event on through repeats that time out, after ${hours} hours`, async () => {
    await open(async ({ waitFor, sleep }) => {
      await Promise.race([waitFor('go'), sleep('pause', HOUR)]);
      while (!(await waitFor('go', { timeoutMs: HOUR }))) await sleep('pause', HOUR);
      return (await waitFor('go')).data;
    });
    await send('start');
    await topology.advance(hours * HOUR);
    for (const n of [1, 2]) await send('go', n);
    await topology.advance(HOUR);
    assert.is((await state()).result, 2);
  });

for (const isRepeat of [true, false])
  t(`a lost wait that takes the event of ${isRepeat ? 'its repeat is not' : 'another wait is'} reported`, async () => {
    await open(async ({ waitFor, sleep }) => {
      const match = { by: 'sales' };
      await Promise.race([waitFor('go', { match }), sleep('pause', 1)]);
      await waitFor('go', { timeoutMs: HOUR, ...(isRepeat && { match }) });
    });
    await send('start');
    await topology.advance(1);
    await send('go', { by: 'sales' });
    assert.is(/has lost a race.*waitFor "go" \(number 2\)/.test(topology.lines.join()), !isRepeat);
  });

t('waits that lose a race inside Promise.all, map or a helper get no warning', async () => {
  await open(async ({ waitFor, sleep, map }) => {
    const all = Promise.all([waitFor('a'), waitFor('b')]);
    const helper = async (type: string) => (await waitFor(type)).data;
    await Promise.race([all, map(['c', 'd'], helper), helper('e'), sleep('deadline', 1)]);
  });
  assert.equal([await result(), topology.lines], [undefined, []]);
});

t('a failed undo names its code and its causes', async () => {
  const cause = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' });
  const undo = () => Promise.reject(Object.assign(new Error('no refund', { cause }), { code: 14 }));
  await open(async ({ step, waitFor }) => [await step('a', () => {}, { undo, attempts: 1 }), await waitFor('go')]);
  await send('start');
  await send('cancel');
  assert.equal(await problems(), ['the undo of step "a" failed: no refund (code 14), caused by connect ECONNREFUSED']);
});

const approvals =
  (...roles: string[]): Run =>
  async ({ waitFor }) => {
    const given = [];
    for (const by of roles) given.push((await waitFor<{ by: string }>('go', { match: { by } })).data.by);
    return given;
  };

t('a wait keeps its event if a deploy matches on a field that the event lacks', async () => {
  await open(async ({ waitFor }) => [await waitFor('go'), await waitFor('end')]);
  await send('start');
  await send('go', {});
  code = async (context) => [await approvals('sales')(context), await context.waitFor('end')];
  await send('end');
  assert.is((await state()).status, 'done');
});

t("a deploy's bug holds the run, and an event from after the deadline does not beat it meanwhile", async () => {
  const good: Run = async (c) => [await undoable(c, 'a'), (await c.waitFor('go', { timeoutMs: HOUR })) ?? 'late'];
  await open(good);
  await send('start');
  code = async (context) => [await undoable(context, 'a'), JSON.parse('bug')];
  await topology.advance(2 * HOUR);
  await send('go');
  assert.match((await problems()).join(), /already passed: SyntaxError/);
  code = good;
  await retryRun(topology, 'flow', 'k');
  assert.equal([await result(), calls, await problems()], [[1, 'late'], ['a'], []]);
});

for (const [what, pause] of [
  ['a sleep', ({ sleep }) => sleep('pause', HOUR)],
  ['a step', ({ step }) => step('pause', slow, { timeoutMs: 2 * HOUR })],
] satisfies [string, Run][])
  t(`a deploy's bug before ${what} undoes nothing, though finally awaits a step first`, async () => {
    const parsing =
      (json: string): Run =>
      async (context) => {
        try {
          return [await undoable(context, 'a'), JSON.parse(json), await pause(context)].length;
        } finally {
          await context.step('clean', () => calls.push('clean'));
        }
      };
    await open(parsing('1'));
    await send('start');
    code = parsing('bug');
    await topology.advance(2 * HOUR);
    await retryRun(topology, 'flow', 'k');
    assert.match((await problems()).join(), /asks for step "clean"|SyntaxError/);
    code = parsing('1');
    await retryRun(topology, 'flow', 'k');
    assert.equal([await result(), calls], [3, ['a', 'clean']]);
  });

const mapping =
  (afterPause: () => void): Run =>
  async (context) => {
    await undoable(context, 'a');
    await context.map([1, 2], (n) => context.sleep(`${n}`, n * HOUR).then(afterPause));
    return 'mapped';
  };

t("a deploy's bug in a finished item of map undoes nothing, though another item ends after it", async () => {
  await open(mapping(() => {}));
  await send('start');
  await topology.advance(1.5 * HOUR);
  code = mapping(() => JSON.parse('bug'));
  await topology.advance(HOUR);
  assert.match((await problems()).join(), /SyntaxError/);
  await retryRun(topology, 'flow', 'k');
  code = mapping(() => {});
  await retryRun(topology, 'flow', 'k');
  assert.equal([await result(), calls], ['mapped', ['a']]);
});

t('an approval still counts if the commit after it is refused, and the fix comes after its deadline', async () => {
  let topic = 'misspelled';
  await open(async (context) => {
    await undoable(context, 'a');
    if (!(await context.waitFor('go', { timeoutMs: HOUR }))) throw new NonRetryableError('too late');
    context.emit('approved', topic, { type: 'approved' });
    return 'approved';
  });
  await send('start');
  await send('go');
  await topology.advance(2 * HOUR);
  assert.match((await problems()).join(), /misspelled/);
  topic = 'out';
  await retryRun(topology, 'flow', 'k');
  assert.equal([await result(), calls, topology.events('out').length], ['approved', ['a'], 1]);
});

t("a parent waits for the retry if its child's first commit is refused", async () => {
  let topic = 'misspelled';
  await open(async (context) => {
    if (context.key === 'k')
      return [
        await undoable(context, 'a'),
        await context.call('child', 'in', { type: 'start', partitionkey: 'child' }),
      ];
    context.emit('begun', topic, { type: 'begun' });
    return 'child';
  });
  await send('start');
  await topology.advance(HOUR);
  assert.match((await problems()).join(), /misspelled/);
  topic = 'out';
  await retryRun(topology, 'flow', 'child');
  assert.equal([await result(), calls, topology.events('out').length], [[1, 'child'], ['a'], 1]);
});

t("a cancel still counts if a schema refuses its child's cancelWith", async () => {
  await open(
    async (context) => {
      if (context.key === 'child') return await context.sleep('work', HOUR);
      await context.call('child', 'in', { type: 'start', partitionkey: 'child' }, { cancelWith: 'stop' });
      return await undoable(context, 'ship');
    },
    { schemas: { in: { schema: { type: 'string' }, types: ['stop'] } } },
  );
  await send('start');
  await send('cancel');
  await topology.advance(2 * HOUR);
  assert.match((await problems()).join(), /schema/);
  await retryRun(topology, 'flow', 'k');
  assert.equal([await result(), calls], ['cancelled', []]);
});

t("a step's option that is undefined leaves the workflow's default", async () => {
  const run: Run = ({ step }) => step('a', () => assert.ok(!calls.push('a')), { attempts: undefined });
  const use = defineWorkflow({ name: 'flow', startOn: 'start', retry: { attempts: 1 }, run: (_, c) => run(c) });
  await open(run, {}, { use });
  await send('start');
  assert.equal([(await state()).status, calls], ['held', ['a']]);
});

t("a child's failure cancels its sibling", async () => {
  await open(async ({ key, call, step, sleep }) => {
    const child = (partitionkey: string) =>
      call(partitionkey, 'in', { type: 'start', partitionkey }, { cancelWith: 'cancel' });
    if (key === 'k') return await Promise.all(['bad', 'slow'].map(child));
    await (key === 'slow' ? sleep('pause', HOUR) : step('work', () => Promise.reject(new NonRetryableError('no'))));
    return key;
  });
  assert.equal([await result(), (await state('slow')).status], ['failed', 'cancelled']);
});

t("a call gets a child's result of 2 MB, and a program's request gets an error that names stateOf", async () => {
  await open(async ({ key, step, call }) =>
    key === 'k'
      ? await call('child', 'in', { type: 'start', partitionkey: 'child' })
      : await step('large', () => 'x'.repeat(2e6)),
  );
  await assert.rejects(topology.request('in', { type: 'start', partitionkey: 'k' }), /the run is done.*stateOf/);
  assert.is(String((await state()).result).length, 2e6);
});

t('after a failure, map starts no more, and waits for the running items', async () => {
  await open(({ map, step, sleep }) =>
    map(
      [1, 2, 3],
      (n) =>
        sleep(`${n}`, n).then(() =>
          step(`${n}`, () => assert.ok(calls.push(`${n}`) > 1), { attempts: 1, onExhausted: 'throw' }),
        ),
      { concurrency: 2 },
    ),
  );
  assert.equal([await result(), calls], ['failed', ['1', '2']]);
});

t('a cancel from an hour before the start does not count', async () => {
  await open((context) => undoable(context, 'a'));
  await send('cancel');
  await topology.advance(HOUR);
  assert.is(await result(), 1);
  assert.match(topology.lines.join('\n'), /counts for an hour at most/);
});

t('a large run shows its newest steps, and a repair keeps the others', async () => {
  await open(async ({ step, waitFor }) => {
    const large = await step('large', () => 'x'.repeat(2 << 20));
    const ones = await Promise.all(Array.from({ length: 450 }, (_, n) => step(`${n}`, () => 1)));
    await waitFor('go');
    return large.length + ones.reduce((a, b) => a + b);
  });
  await send('start');
  const run = await state();
  assert.equal([run.stepsLeftOut, run.steps.length], [1, 451]);
  await topology.setState(
    'flow',
    'k',
    { state: { ...run, steps: run.steps.map((one, n) => (n === 0 ? { ...one, result: 51 } : one)) } },
    { ifState: run },
  );
  await send('go');
  assert.is(await result(), (2 << 20) + 500);
});

t('a run of data format 6 with as many steps as fitted finishes its backoff, with the same id', async () => {
  await open(async ({ step }) => {
    for (let n = 0; n < 2400; n += 1) await step('a', () => calls.push('again'));
    return await step('支払い', ({ id, attempt }) => [id, attempt, topology.clock.now()]);
  });
  const [startedAtMs, at] = [topology.clock.now(), topology.clock.now() + HOUR];
  const done = Array.from({ length: 2400 }, (_, n) => ({
    name: 'a',
    nth: n + 1,
    status: 'done',
    startedAtMs,
    attempts: 1,
    endedAtMs: startedAtMs,
  }));
  const steps = [...done, { name: '支払い', status: 'pending', startedAtMs, attempts: 2, error: 'no', dueAtMs: at }];
  const old = {
    workflow: 'flow',
    status: 'running',
    id: 'abc',
    event: { type: 'start' },
    steps,
    early: [],
    callers: [],
  };
  await topology.setState('flow', 'k', { state: old, timers: { continue: { at, data: at } } }, { raw: true });
  assert.equal(await state(), old);
  assert.equal([await result(), calls], [['abc:step:1:支払い', 3, at], []]);
});

t.run();
