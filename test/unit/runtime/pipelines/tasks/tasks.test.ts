import { NonRetryableError, UnavailableError } from '../../../../../core/events/results/failure.ts';
import { defineHandler } from '../../../../../core/hooks/define.ts';
import type { Clock, TaskHandler } from '../../../../../core/hooks/steps.ts';
import type { TaskContext, TaskOutcome, TaskSettings } from '../../../../../core/hooks/tasks.ts';
import { type PathOptions, PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { withVirtualDeadlines } from '../../../../support/virtual-deadlines.ts';

const t = suite('runtime/pipelines/tasks');
const NEVER = new AbortController().signal;

type Run = (context: TaskContext & { readonly clock: Clock; readonly name: string; readonly data: unknown }) => unknown;

/** An event's data is the `tasks` of its result. The key's state lists its events and outcomes. */
async function withTasks(
  run: Run,
  { own, ...options }: Partial<PathOptions<string[]>> & { own?: TaskHandler<string[]> } = {},
) {
  const starts: string[] = [];
  const outcomes: TaskOutcome[] = [];
  const rig = await PathRig.start<string[]>({
    declares: { tasks: true },
    ...options,
    handler: (clock) => ({
      handle: ({ data }, { state = [] }) => ({
        tasks: data,
        state: data === undefined ? [...state, 'event'] : undefined,
      }),
      runTask({ key, name, data }, context) {
        starts.push(`${key}/${name}#${context.attempt}`);
        return run({ ...context, clock, name, data });
      },
      onTask(outcome, { state = [] }) {
        const { name, result, error } = outcome;
        outcomes.push(outcome);
        const how = error
          ? `${error.code ?? error.message}${error.isUncertain ? '?' : ''}`
          : String(result).slice(0, 20);
        return { state: [...state, `${name}: ${how}`] };
      },
      ...own,
    }),
  });
  const send = (key: string, tasks?: TaskSettings, more = {}) =>
    rig.publish([`${rig.published.length}:${key}`], tasks === undefined ? more : { data: tasks, ...more });
  const stateOf = (key: string) => rig.pipelines.keysOf('p').stateOf(key);
  const exported = async (key: string) =>
    (await rig.pipelines.keys.tasks('p', { key, after: null, limit: 9, raw: true })).entries;
  return { rig, clock: rig.clock, starts, outcomes, send, stateOf, exported };
}

const slow: Run = ({ clock, signal }) => clock.wait(1000, signal).then(() => 'done');
const deaf: Run = ({ clock }) => clock.wait(1000, NEVER).then(() => 'done');
const many = (count: number): TaskSettings =>
  Object.fromEntries(Array.from({ length: count }, (_, n) => [`t${n}`, {}]));

for (const propagator of ['log', 'memory']) {
  t(`over ${propagator}, a key hears events while its task runs, and gets the outcome once`, async () => {
    const { rig, clock, send, stateOf } = await withTasks(slow, { config: { propagator } });
    await send('a', { job: {} });
    await send('a');
    assert.equal([await stateOf('a'), rig.status.tasks?.running, rig.status.running], [['event'], 1, 0]);
    await clock.advance(60_000);
    assert.equal(await stateOf('a'), ['event', 'job: done']);
    const times = { calls: 1, callsMs: 1000, callMs: 1000 };
    assert.equal(rig.status.tasks, { running: 0, waiting: 0, ended: 0, retried: 0, failed: 0, reason: null, ...times });
  });
}

t('an outcome and the result of onTask are one commit if nothing is in the way', async () => {
  const { rig, clock, send } = await withTasks(slow);
  await send('a', { job: {} });
  let commits = 0;
  rig.znodes.interfere((ops) => {
    commits += Number(ops.some(({ path }) => path === '/threadkeeper/pipelines/p'));
    return 'none';
  });
  await clock.advance(2000);
  assert.is(commits, 1);
});

t('an outcome that only waits for a slot gets no commit of its own, and no task starts while 32 wait', async () => {
  const onTask: TaskHandler<string[]>['onTask'] = () => clock.wait(0.25, NEVER).then(() => ({ state: ['done'] }));
  const { rig, clock, send, starts } = await withTasks(() => 'done', { own: { onTask }, settings: { concurrency: 1 } });
  const keys = Array.from({ length: 80 }, (_, n) => `k${n}`);
  await rig.pipelines.pause('p', { only: 'tasks' });
  for (const key of keys) await send(key, { job: {} });
  await rig.pipelines.resume('p');
  await clock.advance(0);
  const stored = await rig.pipelines.keys.tasks('p', { key: 'k20', after: null, limit: 1 });
  assert.equal([starts.length, stored.entries[0]?.status], [32, 'waiting']);
  await clock.advance(1000);
  assert.equal([starts.length, rig.status.tasks?.ended], [80, 0]);
});

t('a pause starts no task, and an outcome is durable, and follows the events stored before it', async () => {
  const { rig, clock, send, stateOf, starts } = await withTasks(slow);
  await send('a', { job: {} });
  await send('b', { job: {} });
  await rig.pipelines.pause('p');
  for (let count = 0; count < 3; count += 1) await send('a');
  await clock.advance(5000);
  assert.equal([starts, rig.status.tasks?.reason], [['a/job#1'], 'the pipeline is paused']);
  await rig.restart();
  await rig.pipelines.resume('p');
  await clock.advance(5000);
  assert.equal(
    [await stateOf('a'), starts],
    [
      ['event', 'event', 'event', 'job: done'],
      ['a/job#1', 'b/job#1'],
    ],
  );
});

t('an event that is stored after an outcome comes after it', async () => {
  const { rig, clock, send, stateOf } = await withTasks(slow);
  await send('a', many(3));
  await rig.pipelines.pause('p');
  await clock.advance(2000);
  await send('a');
  await rig.pipelines.resume('p');
  await clock.advance(100);
  assert.equal(await stateOf('a'), ['t0: done', 't1: done', 't2: done', 'event']);
});

t('null aborts a running task and a waiting one, and only the first is uncertain', async () => {
  const { send, stateOf, starts } = await withTasks(slow);
  for (const key of ['a', 'b']) await send(key, { job: {} });
  for (const key of ['b', 'a', 'a']) await send(key, { job: null });
  assert.equal(
    [await stateOf('a'), await stateOf('b'), starts],
    [['job: cancelled?'], ['job: cancelled'], ['a/job#1']],
  );
});

t('a replacement waits for the aborted call, whose result is discarded', async () => {
  const { clock, send, stateOf, starts, outcomes } = await withTasks(deaf);
  for (const data of [1, 2, 3]) await send('a', { job: { data } });
  await clock.advance(999);
  assert.equal([starts.length, outcomes.length], [1, 0]);
  await clock.advance(2000);
  assert.equal(await stateOf('a'), ['job: cancelled?', 'job: cancelled', 'job: done']);
  assert.equal([outcomes.map(({ data }) => data), starts.length], [[1, 2, 3], 2]);
});

t(
  "after a timeout, the next attempt waits for at most the handler's timeoutMs, and late writes are refused",
  async () => {
    const contexts: TaskContext[] = [];
    const hang: Run = (context) => new Promise(() => contexts.push(context));
    const { clock, send, stateOf } = await withTasks(hang, { settings: { timeoutMs: 500 } });
    await send('a', { job: { timeoutMs: 2000, retry: { attempts: 2 } } });
    await clock.advance(2599);
    assert.equal(
      contexts.map(({ signal }) => signal.reason.name),
      ['TimeoutError'],
    );
    await clock.advance(1);
    assert.is(contexts.length, 2);
    await assert.rejects(Promise.resolve(contexts[0]?.checkpoint(1)), /attempt of the task is over/);
    await clock.advance(2500);
    assert.equal(await stateOf('a'), ['job: timeout?']);
  },
);

t('id, attempts, backoff and checkpoint survive a restart, and the error keeps its code and causes', async () => {
  const seen: unknown[] = [];
  const { rig, clock, send, outcomes } = await withTasks(async ({ id, attempt, resumed, checkpoint }) => {
    seen.push([id, attempt, resumed]);
    await checkpoint({ page: attempt });
    throw Object.assign(new TypeError('refused', { cause: new Error('reset') }), { code: 429 });
  });
  await send('a', { job: { retry: { attempts: 2, delayMs: 5000 } } });
  await rig.restart(1000);
  await clock.advance(3999);
  assert.is(seen.length, 1);
  await clock.advance(1);
  const { id, error } = outcomes[0] ?? {};
  assert.equal(seen, [
    [id, 1, undefined],
    [id, 2, { page: 1 }],
  ]);
  assert.equal(
    [String(error), error?.code, String(error?.cause), error?.isUncertain],
    ['TypeError: refused', 429, 'Error: reset', false],
  );
  assert.match(rig.lines.join('\n'), /task "job" of key "a" has failed in attempt 2/);
});

t('an unavailable target costs no attempt, and the status has its error meanwhile', async () => {
  let calls = 0;
  const { rig, clock, send, stateOf } = await withTasks(({ attempt }) => {
    if (++calls < 8) throw new UnavailableError('down');
    return attempt;
  });
  await send('a', { job: {} });
  assert.is(rig.status.tasks?.lastRetry?.isUnavailable, true);
  assert.match(rig.status.tasks?.lastRetry?.detail ?? '', /task "job" of key "a" .*down/);
  await clock.advance(60_000);
  assert.equal([await stateOf('a'), rig.status.tasks?.lastRetry], [['job: 1'], undefined]);
});

t('a pause of tasks alone lasts through a restart and a reload, while events and cancels are handled', async () => {
  const { rig, clock, send, starts, stateOf } = await withTasks(slow);
  await send('a', { job: {} });
  await rig.during(rig.pipelines.pause('p', { only: 'tasks' }));
  await send('b', { job: {} });
  await clock.advance(5000);
  await rig.restart();
  await rig.reload();
  await send('c', { job: {} });
  await send('c', { job: null });
  await send('d');
  await clock.advance(5000);
  const { state, tasks } = rig.status;
  assert.equal([state, tasks?.isPaused, tasks?.waiting, tasks?.reason], ['running', true, 1, 'its tasks are paused']);
  assert.equal([starts, await stateOf('c'), await stateOf('d')], [['a/job#1'], ['job: cancelled'], ['event']]);
  assert.match(rig.lines.join(), /its tasks are still paused/);
  await rig.during(rig.pipelines.resume('p'));
  assert.equal([starts, rig.status.tasks?.isPaused], [['a/job#1', 'b/job#1'], undefined]);
});

t('tasks follow the pauses of another process', async () => {
  const { rig, clock, send, starts } = await withTasks(slow);
  for (const paused of [['p', 'p/tasks'], ['p/tasks']])
    rig.pipelines.lifecycle.followPauses(Buffer.from(JSON.stringify(paused)));
  await send('a', { job: {} });
  assert.equal([starts, rig.status.handled], [[], 1]);
  rig.pipelines.lifecycle.followPauses(Buffer.from('[]'));
  await clock.advance(0);
  assert.equal(starts, ['a/job#1']);
});

t('concurrency counts keys, each with up to 100 calls', async () => {
  const { rig, clock, send, outcomes } = await withTasks(slow, { settings: { concurrency: 2 } });
  for (const [key, count] of [
    ['a', 150],
    ['b', 1],
    ['c', 1],
  ] as const)
    await send(key, many(count));
  await send('b', { more: {} });
  assert.equal([rig.status.tasks?.running, rig.status.tasks?.waiting], [102, 51]);
  await clock.advance(2000);
  assert.is(outcomes.length, 153);
});

t('limits count tasks, and not the calls between them', async () => {
  const limits = { concurrent: 3, perSecond: 10, burst: 1, perKey: { concurrent: 2 } };
  const { rig, clock, send, starts } = await withTasks(slow, { settings: { concurrency: 9, limits } });
  for (const key of 'abc') await send(key, many(3));
  assert.equal([rig.status.handled, starts.length], [3, 1]);
  await clock.advance(900);
  assert.equal(starts, ['a/t0#1', 'a/t1#1', 'b/t0#1']);
});

t('begun work goes first, also through a timer, and continues its trace', async () => {
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
  const traces: unknown[] = [];
  const own: TaskHandler<string[]> = {
    onTask: ({ name }, { event }) =>
      name === 'first' ? { timers: { nap: { afterMs: 10 } } } : void traces.push(event.traceparent),
    onTimer: () => ({ tasks: { second: {} } }),
  };
  const { clock, send, starts } = await withTasks(slow, { own, topic: { partitions: 3 } });
  for (const key of 'dcba') await send(key, { first: {} }, key === 'd' ? { traceparent } : { taskorder: '0' });
  await clock.advance(4000);
  assert.equal(starts, ['d/first#1', 'c/first#1', 'd/second#1', 'c/second#1', 'b/first#1']);
  assert.equal(traces, [traceparent, undefined]);
});

t('a failed onTask is a dead letter, whose redrive has the whole result and runs no task', async () => {
  let isBroken = true;
  const own: TaskHandler<string[]> = {
    onTask({ result }) {
      if (isBroken) throw new NonRetryableError('a bug');
      return { state: [String(String(result).length)] };
    },
  };
  const { rig, send, stateOf, starts } = await withTasks(() => 'x'.repeat(4_000_000), { own });
  await send('a', { job: {} });
  assert.is(rig.status.deadLetters, 1);
  isBroken = false;
  await rig.restart();
  assert.is(await stateOf('a'), undefined);
  await rig.during(rig.pipelines.redrive({ pipeline: 'p' }));
  assert.equal([await stateOf('a'), starts.length], [['4000000'], 1]);
});

t('an invalid setting leaves the key as it was, and an invalid result is not retried', async () => {
  const { rig, send, stateOf, starts } = await withTasks(({ name }) =>
    name === 'map' ? new Map() : 'x'.repeat(5 << 20),
  );
  const wrong = [{ timeoutMs: 1e9 }, { timeout: 1 }, { retry: { attempts: 0 } }, { data: 'x'.repeat(300_000) }, true];
  for (const job of wrong) await send('a', undefined, { data: { fine: {}, job } });
  const named = rig.pipelines.deadLetters('p').map(({ cause }) => /tasks[\w.]*/.exec(cause.message)?.[0]);
  assert.equal(
    named,
    ['.timeoutMs', '.timeout', '.retry.attempts', '.data', ''].map((rest) => `tasks.job${rest}`),
  );
  await send('a', { map: {}, huge: {} });
  assert.equal([await stateOf('a'), starts.length], [['map: invalid-result?', 'huge: invalid-result?'], 2]);
});

t('cancel leaves tasks and outcomes alone, and setState aborts a task', async () => {
  const { rig, clock, send, stateOf } = await withTasks(slow);
  await send('a', many(2));
  await rig.during(rig.pipelines.setState('p', 'a', { tasks: { t0: null } }));
  await rig.pipelines.pause('p');
  await clock.advance(2000);
  await send('a');
  await rig.during(rig.pipelines.cancel('p', { key: 'a' }));
  await rig.pipelines.resume('p');
  await clock.advance(100);
  assert.equal(await stateOf('a'), ['t0: cancelled?', 't1: done']);
});

t('an erase aborts the tasks of its key, and nothing that they write brings it back', async () => {
  const late: unknown[] = [];
  const { rig, clock, send, outcomes } = await withTasks(async ({ clock, signal, checkpoint }) => {
    await checkpoint('secret');
    await clock.wait(10_000, NEVER);
    late.push(signal.aborted, await checkpoint('secret').catch(() => 'refused'));
  });
  for (const key of 'aab') await send(key, { job: {} });
  await rig.during(rig.pipelines.erase(['a']), () => false);
  await clock.advance(30_000);
  await rig.restart();
  await clock.advance(30_000);
  assert.equal([late, outcomes.map(({ key }) => key)], [[true, 'refused', false, undefined], ['b']]);
});

t('an erased key leaves the status, also if its task was retried last', async () => {
  const { rig, send } = await withTasks(() => Promise.reject(new UnavailableError('down')));
  await send('secret', { job: {} });
  assert.match(JSON.stringify(rig.status), 'secret');
  await rig.during(rig.pipelines.erase(['secret']), () => false);
  assert.not.match(JSON.stringify(rig.status), 'secret');
});

t('a stop, a reload and a rebalance interrupt a task without costing an attempt', async () => {
  const { rig, clock, send, stateOf, starts } = await withTasks(slow, { settings: { stopTimeoutMs: 1 } });
  await send('a', { job: { retry: { attempts: 1 } } });
  for (let round = 0; round < 5; round += 1) {
    assert.is(await rig.during(rig.pipelines.stop(), () => false), true);
    await rig.restart();
    await rig.reload();
    await rig.reassign();
  }
  await clock.advance(1000);
  assert.equal([await stateOf('a'), starts], [['job: done'], Array(16).fill('a/job#1')]);
  assert.ok(!rig.lines.join().includes('alone'));
});

t('a task that has returned keeps its result if a stop comes before its last write is stored', async () => {
  const run: Run = async (context) => {
    await slow(context);
    void context.checkpoint('last');
    return 'done';
  };
  const { rig, clock, send, stateOf, starts } = await withTasks(run, { settings: { stopTimeoutMs: 0 } });
  await send('a', { job: {} });
  const isInterrupted = (): boolean => rig.lines.some((line) => line.includes('are interrupted'));
  rig.znodes.interfere(() => (isInterrupted() ? 'none' : 'request lost'));
  await clock.advance(1000);
  await withVirtualDeadlines(clock, async () => void (await rig.during(rig.pipelines.stop())));
  await rig.restart();
  await clock.advance(5000);
  assert.equal([isInterrupted(), await stateOf('a'), starts], [true, ['job: done'], ['a/job#1']]);
});

t('a task waits while its handler declares no tasks, and status says so', async () => {
  const { rig, clock, send, stateOf } = await withTasks(slow);
  const { options } = rig;
  await send('a', { job: {} });
  rig.options = { ...options, declares: {}, hasState: true, handler: () => ({ handle() {} }) };
  await rig.restart();
  await send('b', { ignored: {} });
  await clock.advance(5000);
  assert.equal([rig.status.tasks?.waiting, rig.status.tasks?.reason], [1, 'the handler no longer declares tasks']);
  rig.options = options;
  await rig.reload();
  await clock.advance(1000);
  assert.equal(await stateOf('a'), ['job: done']);
});

t('a task that ends the process fails, and its neighbors do not', async () => {
  const run: Run = (context) => (context.name === 'killer' ? rig.die() : slow(context));
  const { rig, clock, send, stateOf } = await withTasks(run);
  await send('a', { before: { retry: { attempts: 1 } }, killer: {}, after: { retry: { attempts: 1 } } });
  let ends = 0;
  for (; rig.isDead && ends < 20; ends += 1) {
    await rig.restart();
    await clock.advance(10_000, () => rig.isDead);
  }
  assert.equal([await stateOf('a'), ends], [['before: done', 'killer: crashed?', 'after: done'], 7]);
});

t('after four kills in a row, a hundred long tasks all run again within half a minute', async () => {
  const { rig, clock, send } = await withTasks(({ clock, signal }) => clock.wait(3_600_000, signal), {
    settings: { timeoutMs: 7_200_000 },
  });
  await send('a', many(100));
  for (const atOnce of [100, 100, 64, 8]) {
    await rig.restart();
    assert.is(rig.status.tasks?.running, atOnce);
    assert.is(/a few at a time/.test(rig.status.tasks?.reason ?? ''), atOnce < 100);
    await clock.advance(30_000);
    assert.equal([rig.status.tasks?.running, rig.status.tasks?.retried], [100, 0]);
  }
});

t('a task that ends the process does not fail the task of another pipeline', async () => {
  const { rig, clock, send, stateOf } = await withTasks(slow);
  const use = defineHandler({
    name: 'killer',
    tasks: true,
    create: () => ({
      handle: () => ({ tasks: { kill: {} } }),
      runTask: () => clock.wait(10, NEVER).then(() => rig.die()),
    }),
  });
  const neighbor = defineHandler({ name: 'neighbor', tasks: true, create: () => rig.options.handler(clock) });
  const pipelines = [
    { name: 'p', topic: 'in', handler: neighbor },
    { name: 'q', topic: 'in', handler: use },
  ];
  rig.options = { ...rig.options, config: { pipelines } };
  await rig.restart();
  await send('a', { job: { retry: { attempts: 1 } } });
  for (let round = 0; round < 12; round += 1) {
    await clock.advance(10_000, () => rig.isDead);
    if (rig.isDead) await rig.restart();
  }
  assert.equal(await stateOf('a'), ['job: done']);
  assert.match(rig.pipelines.deadLetters('q')[0]?.cause.message ?? '', /has no onTask: the process ended 2 times/);
});

t('onFailure gets the outcome, an export has it, and a discard removes it', async () => {
  const own: TaskHandler<string[]> = {
    onTask({ key, result }) {
      if (key === 'a') throw new NonRetryableError('a bug');
      return { state: [`imported ${result}`] };
    },
    onFailure: ({ task }) => ({ state: [`lost ${task?.result}`] }),
  };
  const { rig, send, stateOf, starts, exported } = await withTasks(() => 7, {
    own,
    declares: { tasks: true, failures: true },
  });
  await send('a', { job: {} });
  const [task] = await exported('a');
  await rig.during(rig.pipelines.setState('p', 'b', { tasks: { job: task?.setting } }));
  await rig.during(rig.pipelines.redrive({ pipeline: 'p', discards: true }));
  assert.equal([task?.status, await exported('a'), starts.length], ['dead-letter', [], 1]);
  assert.equal([await stateOf('a'), await stateOf('b')], [['lost 7'], ['imported 7']]);
});

t('imported tasks keep their order, priority and trace', async () => {
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
  const own: TaskHandler<string[]> = { onTask: (_, { event }) => ({ state: [String(event.traceparent)] }) };
  const options = { own, settings: { priorities: true } };
  const [from, to] = [await withTasks(slow, options), await withTasks(slow, options)];
  await from.send('b', { y: {}, x: {} }, { traceparent });
  await from.send('a', { job: {} });
  await from.send('c', { job: {} }, { priority: 1 });
  await to.send('busy', { job: {} });
  for (const key of 'abc')
    for (const { name, setting } of await from.exported(key))
      await to.rig.during(to.rig.pipelines.setState('p', key, { tasks: { [name]: setting } }));
  await to.clock.advance(5000);
  assert.equal(to.starts, ['busy/job#1', 'c/job#1', 'b/y#1', 'b/x#1', 'a/job#1']);
  assert.equal(await to.stateOf('b'), [traceparent]);
});

t('an export leaves out chunks that take more bytes than an import reads', async () => {
  const { send, exported } = await withTasks(async (context) => {
    context.write('語'.repeat(900_000));
    await context.checkpoint('語'.repeat(900_000));
    return slow(context);
  });
  await send('a', { job: {} });
  assert.is(Math.floor(Buffer.byteLength(JSON.stringify(await exported('a'))) / 100_000), 27);
});

t('a redrive to another topic leaves the dead letter of an outcome, which only its key can take', async () => {
  let isBroken = true;
  const own: TaskHandler<string[]> = {
    onTask({ result }) {
      if (isBroken) throw new NonRetryableError('a bug');
      return { state: [String(result)] };
    },
  };
  const { rig, send, stateOf } = await withTasks(() => 7, { own, config: { topics: { in: {}, other: {} } } });
  await send('a', { job: {} });
  const { redriven, unfit } = await rig.during(rig.pipelines.redrive({ pipeline: 'p', to: 'other' }));
  isBroken = false;
  await rig.during(rig.pipelines.redrive({ pipeline: 'p' }));
  assert.equal([redriven, unfit, await stateOf('a')], [0, 1, ['7']]);
});

t('a Map or a promise in place of tasks, entries or labels is refused, and not read as empty', async () => {
  const results = [new Map([['job', {}]]), Promise.resolve({})].flatMap((wrong): object[] => [
    { tasks: wrong },
    { tasks: { job: wrong } },
    { entries: wrong },
    { labels: wrong },
  ]);
  const { rig, send } = await withTasks(slow, {
    own: { handle: (_, { key }) => results[Number(key)] },
    declares: { tasks: true, entries: true, labels: true },
  });
  for (const key of results.keys()) {
    await send(String(key));
    await rig.clock.advance(60_000);
  }
  const named = rig.pipelines.deadLetters('p').map(({ cause }) => /([\w.]+): expected/.exec(cause.message)?.[1]);
  const names = ['tasks', 'tasks.job', 'entries', 'labels'];
  assert.equal(named, [...names, ...names]);
});

t('a caller keeps waiting if setState moves its address from the state into a task', async () => {
  const own: TaskHandler<string[]> = {
    handle: ({ data }, { key, replyLater }) => (key === 'a' ? { tasks: data } : { state: [String(replyLater())] }),
    onTask: ({ key, data, result, error }) =>
      key === 'a' ? { state: [String(error?.code ?? result)] } : { replies: [{ to: String(data), reply: result }] },
  };
  const { rig, clock, send, stateOf } = await withTasks(slow, { own });
  await send('a', { ask: { request: { topic: 'in', event: { type: 'ask', partitionkey: 'b' } } } });
  await rig.during(rig.pipelines.setState('p', 'b', { state: null, tasks: { job: { data: await stateOf('b') } } }));
  await clock.advance(2000);
  assert.equal(await stateOf('a'), ['done']);
});

t('after a reload, onTask still waits for an aborted call on the main thread', async () => {
  const { rig, clock, send, stateOf } = await withTasks(deaf, { settings: { stopTimeoutMs: 1, timeoutMs: 5000 } });
  for (const job of [{}, null]) await send('a', { job });
  await rig.reload();
  await clock.advance(999);
  assert.is(await stateOf('a'), undefined);
  await clock.advance(5000);
  assert.equal(await stateOf('a'), ['job: cancelled?']);
});

t('an onTask that ends the process is a dead letter', async () => {
  const own: TaskHandler<string[]> = { onTask: () => rig.die() };
  const { rig, clock, send } = await withTasks(() => 1, { own });
  await send('a', { job: {} });
  for (let ends = 0; rig.isDead && ends < 20; ends += 1) {
    await rig.restart();
    await clock.advance(10_000, () => rig.isDead);
  }
  assert.match(rig.pipelines.deadLetters('p')[0]?.cause.message ?? '', /the process ended/);
});

t.after.each(() => PathRig.closeAll());
t.run();
