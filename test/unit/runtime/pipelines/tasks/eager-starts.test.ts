import { NonRetryableError } from '../../../../../core/events/results/failure.ts';
import { parseKeyRecord } from '../../../../../core/events/state/key-record.ts';
import type { TaskAccess } from '../../../../../core/hooks/index.ts';
import type { Clock } from '../../../../../core/hooks/steps.ts';
import type { TaskContext, TaskSetting } from '../../../../../core/hooks/tasks.ts';
import { MemoryWatch } from '../../../../../runtime/pipelines/base/memory/memory-watch.ts';
import { MemoryEventLog } from '../../../../../runtime/testing/memory-event-log.ts';
import { type PathOptions, PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';
import { unchecked } from '../../../../support/unchecked.ts';

const t = suite('runtime/pipelines/tasks, eager');
const NEVER = new AbortController().signal;

type Run = (context: TaskContext & { readonly clock: Clock; readonly key: string }) => unknown;

/**
 * An event starts the task `job`, and the type `cancel` aborts it. A key's state is the last thing that has happened to it.
 * `starts` has each call, with a `!` if its start was not committed yet. `records` counts those of the state topic.
 */
async function withEagerTasks(run: Run, options: Partial<PathOptions<string>> = {}) {
  const [starts, uncertain]: [string[], string[]] = [[], []];
  let stage = (): unknown => undefined;
  const rig: PathRig<string> = new PathRig<string>({
    declares: { tasks: true },
    ...options,
    handler: (clock) => ({
      handle({ type, id, data }, call) {
        const { isUncertain, replyLater } = call;
        stage = () => unchecked<TaskAccess>(call).stageOf('job');
        if (isUncertain) uncertain.push(id);
        if (type === 'cancel') return { tasks: { job: null } };
        const { more, ...setting } = (data ?? {}) as TaskSetting & { more?: object };
        const caller = type === 'accept' ? null : replyLater();
        return { state: `started ${id}`, tasks: { job: { eager: true, data: caller, ...setting } }, ...more };
      },
      async runTask({ key }, context) {
        starts.push((await stateOf(key)) === context.state ? key : `${key}!`);
        return await run({ ...context, clock, key });
      },
      onTimer: () => ({ tasks: { job: null } }),
      onTask: ({ result, error, data: to }) => ({
        state: error ? `${error.code ?? error.message}${error.isUncertain ? '?' : ''}` : String(result),
        replies: typeof to === 'string' ? [{ to, reply: result }] : [],
      }),
    }),
  });
  await rig.restart();
  const records = async () => (await new MemoryEventLog(rig.znodes, rig.clock).localTopics().endsOf('p.state'))[0];
  // A program's read would split the pass.
  const stateOf = (key: string): Promise<unknown> =>
    rig.pipelines.keysOf('p').query((all) => parseKeyRecord(all.key(key)?.text ?? null).state);
  return { rig, clock: rig.clock, starts, uncertain, records, stateOf, stage: () => stage() };
}

const keys = (count: number): string[] => Array.from({ length: count }, (_, n) => `k${n}`);
const instant: Run = () => 'done';
const lasting =
  (ms: number): Run =>
  ({ clock, signal }) =>
    clock.wait(ms, signal).then(() => 'done');

for (const propagator of ['log', 'memory']) {
  t(
    `over ${propagator}, an eager task that ends within its hold takes one record, and sees its result's state`,
    async () => {
      const { rig, clock, starts, records, stateOf } = await withEagerTasks(
        async (context) => `${await lasting(900)(context)} after ${context.state}`,
        { config: { propagator } },
      );
      await rig.publish(['1:a']);
      assert.equal([starts, await stateOf('a'), rig.status.tasks?.running], [['a!'], undefined, 1]);
      assert.equal([rig.status.work?.running, rig.status.work?.waiting], [1, 0]);
      await clock.advance(900);
      assert.equal([await stateOf('a'), rig.status.inFlight], ['done after started 1', 0]);
      if (propagator === 'log') assert.is(await records(), 1);
      assert.equal([rig.status.tasks?.waiting, rig.status.tasks?.ended], [0, 0]);
    },
  );
}

t('a backlog of instant eager tasks runs in order within the slots, and takes one record for each', async () => {
  let [running, most] = [0, 0];
  const run: Run = async ({ clock }) => {
    most = Math.max(most, ++running);
    await clock.wait(1, NEVER);
    running -= 1;
  };
  const { rig, clock, starts, records } = await withEagerTasks(run, { settings: { concurrency: 4 } });
  await rig.publish(keys(1100));
  await clock.advance(400);
  assert.equal([starts, most, await records()], [keys(1100).map((key) => `${key}!`), 4, 1100]);
});

t('starts do not wait in memory behind slow tasks, and the stored ones keep their order', async () => {
  const { rig, clock, starts, stateOf } = await withEagerTasks(lasting(1000), { settings: { concurrency: 1 } });
  await rig.publish(['a', 'b', 'c']);
  await clock.advance(30);
  assert.equal([await stateOf('b'), await stateOf('c'), rig.status.inFlight], ['started b', 'started c', 1]);
  await clock.advance(965);
  await rig.publish(['d']);
  await clock.advance(5000);
  assert.equal([starts, await stateOf('a')], [['a!', 'b', 'c', 'd'], 'done']);
});

t('a task that outlasts its hold is stored, and its call continues', async () => {
  const { rig, clock, starts, stateOf } = await withEagerTasks(lasting(3000));
  await rig.publish(['a']);
  await clock.advance(1000);
  assert.is(await stateOf('a'), 'started a');
  await clock.advance(2000);
  assert.equal([starts, await stateOf('a')], [['a!'], 'done']);
});

t('a read and a list show a result that has been held for 25 ms', async () => {
  const { rig, clock, starts, stateOf } = await withEagerTasks(lasting(900), { settings: { concurrency: 2 } });
  const states = rig.pipelines.keysOf('p');
  await rig.publish(['a', 'b']);
  await clock.advance(25);
  assert.equal([await states.stateOf('a'), await stateOf('b')], ['started a', undefined]);
  assert.is((await states.states({ key: null, limit: 10 })).length, 2);
  await clock.advance(900);
  assert.equal([starts, await stateOf('b')], [['a!', 'b!'], 'done']);
});

t('a caller, an observer and a timer wait only 25 ms for a held result', async () => {
  const { rig, clock, stateOf } = await withEagerTasks(lasting(900), { settings: { concurrency: 3 } });
  const seen: unknown[] = [];
  const observer = rig.pipelines
    .keysOf('p')
    .stateOf$('observed')
    .subscribe((state) => seen.push(state));
  await rig.publish(['observed']);
  await rig.publish(['timed'], { data: { more: { timers: { late: { afterMs: 100 } } } } });
  await clock.advance(25);
  const event = { type: 'accept', partitionkey: 'asked', data: { more: { reply: 'accepted' } } };
  void rig.pipelines.request('in', event, { timeoutMs: 60_000 }).then((reply) => seen.push(reply));
  await clock.advance(80);
  observer.unsubscribe();
  assert.equal([seen, await stateOf('timed')], [[undefined, 'started observed', 'accepted'], 'cancelled?']);
});

t('with more slots than credits, held results keep no slot empty', async () => {
  const options = { settings: { concurrency: 100 }, pipeline: { inFlightMax: 20 } };
  const { rig, clock, starts } = await withEagerTasks(lasting(900), options);
  await rig.publish(keys(100));
  await clock.advance(100);
  assert.is(starts.length, 100);
});

t('while memory is nearly full, a held result does not hold up its own outcome', async () => {
  const { rig, clock, starts, stateOf } = await withEagerTasks(lasting(1));
  const { isFull } = MemoryWatch.prototype;
  MemoryWatch.prototype.isFull = () => true;
  try {
    await rig.publish(keys(20));
    await clock.advance(100);
    assert.equal([starts.length, await stateOf('k19')], [20, 'done']);
  } finally {
    MemoryWatch.prototype.isFull = isFull;
  }
});

t("the list of a key's tasks has one that has been held for 25 ms", async () => {
  const { rig, clock } = await withEagerTasks(lasting(900));
  await rig.publish(['a']);
  await clock.advance(25);
  const { entries } = await rig.pipelines.keys.tasks('p', { key: 'a', after: null, limit: 10 });
  assert.equal([entries.length, entries[0]?.name], [1, 'job']);
});

t('a flood of short tasks makes a timer no more than a second late', async () => {
  const options = { settings: { concurrency: 1 }, pipeline: { inFlightMax: 50 } };
  const { rig, clock } = await withEagerTasks(lasting(4), options);
  await rig.publish(['timed'], { data: { more: { tasks: {}, timers: { soon: { afterMs: 10 } } } } });
  await rig.publish(keys(500));
  await clock.advance(1100);
  assert.equal(await rig.pipelines.keysOf('p').timers({ key: 'timed', limit: 1 }), []);
});

t('a running eager task is stored before a seek can skip its event', async () => {
  const { rig, clock, stateOf } = await withEagerTasks(lasting(900));
  await rig.publish(['a']);
  await clock.advance(25);
  await rig.pipelines.maintenance.seekAlone(async () => assert.is(await stateOf('a'), 'started a'));
});

t('a result with a reply does not wait for a slot behind a flood', async () => {
  const { rig, clock } = await withEagerTasks(lasting(4), { settings: { concurrency: 1 } });
  const replies: unknown[] = [];
  await rig.publish(keys(100));
  const event = { type: 'accept', partitionkey: 'asked', data: { more: { reply: 'accepted' } } };
  void rig.pipelines.request('in', event, { timeoutMs: 60_000 }).then((reply) => replies.push(reply));
  await clock.advance(25);
  assert.equal(replies, ['accepted']);
});

const STORED_AT_ONCE: Record<string, Run> = {
  checkpoints: async ({ checkpoint, clock }) => await checkpoint(1).then(() => clock.wait(10, NEVER)),
  writes: async ({ write, clock }) => await Promise.resolve(write('chunk')).then(() => clock.wait(10, NEVER)),
  throws: ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('once')) : undefined),
};
for (const [what, run] of Object.entries(STORED_AT_ONCE)) {
  t(`an eager task that ${what} is stored at once, and goes on as any other`, async () => {
    const { rig, clock, starts, stateOf } = await withEagerTasks(run);
    await rig.publish(['a']);
    assert.is(await stateOf('a'), 'started a');
    await clock.advance(1000);
    assert.equal([await stateOf('a'), starts], ['undefined', what === 'throws' ? ['a!', 'a'] : ['a!']]);
  });
}

t('an eager task whose first attempt has failed counts as begun, also before its start is committed', async () => {
  const run: Run = ({ clock }) => clock.wait(5, NEVER).then(() => Promise.reject(new Error('once')));
  const { rig, clock, starts, stage } = await withEagerTasks(run);
  await rig.publish(['a']);
  rig.isDead = true;
  await clock.advance(10);
  assert.equal([starts, await stage()], [['a!'], 'begun']);
  rig.isDead = false;
});

t('an eager task that fails for good has its outcome in the same commit', async () => {
  const { rig, stateOf } = await withEagerTasks(() => Promise.reject(new NonRetryableError('no')));
  await rig.publish(['a']);
  assert.is(await stateOf('a'), 'no');
});

t('a task waits for its commit unless it is eager, and its result has no other task or effect', async () => {
  const { rig, clock, starts } = await withEagerTasks(instant, { config: { topics: { in: {}, out: {} } } });
  await rig.publish(['plain'], { data: { eager: false } });
  await rig.publish(['emits'], { data: { more: { events: [{ topic: 'out', event: { type: 'x' } }] } } });
  await rig.publish(['two'], { data: { more: { tasks: { one: { eager: true }, two: { eager: true } } } } });
  await clock.advance(100);
  assert.equal(starts, ['plain', 'emits', 'two', 'two']);
});

t(
  'an eager task overtakes no task that is on its way to the store, and an urgent one overtakes those in memory',
  async () => {
    const settings = { concurrency: 1, priorities: true };
    const { rig, clock, starts } = await withEagerTasks(lasting(1), { settings });
    const event = (partitionkey: string, more = {}) => ({ type: 'job', partitionkey, ...more });
    await rig.pipelines.publish('in', [event('a', { data: { eager: false } }), event('b'), event('c'), event('d')]);
    await clock.advance(0);
    await rig.publish(['urgent'], { priority: 1 });
    await clock.advance(100);
    assert.equal(
      starts.map((one) => one.replace('!', '')),
      ['a', 'urgent', 'b', 'c', 'd'],
    );
  },
);

t('instant eager tasks do not keep an urgent event unread behind their backlog', async () => {
  const options = { settings: { concurrency: 4, priorities: true }, pipeline: { inFlightMax: 50 } };
  const { rig, clock, starts } = await withEagerTasks(lasting(1), options);
  await rig.pipelines.pause('p');
  await rig.publish(keys(300));
  await rig.publish(['urgent'], { priority: 1 });
  await rig.pipelines.resume('p');
  await clock.advance(2);
  assert.match(starts[0] ?? '', 'urgent');
});

const LIMITS = {
  'its rate': { settings: { limits: { perSecond: 1, burst: 1 } } },
  'limits.concurrent': { settings: { limits: { concurrent: 1 } } },
  'its tenant': { settings: { limits: { perTenant: { concurrent: 1 } } } },
  'its limiter': { settings: { limiter: 'api' }, config: { limiters: { api: { concurrent: 1 } } } },
};
for (const [limit, { settings, ...more }] of Object.entries(LIMITS)) {
  t(`an eager task counts against ${limit}, and waits for that in the store`, async () => {
    const { rig, clock, starts } = await withEagerTasks(lasting(1000), {
      ...more,
      settings: { concurrency: 10, ...settings },
    });
    await rig.publish(['first']);
    await clock.advance(2000);
    await rig.publish(['acme/a']);
    await rig.publish(['acme/b']);
    await clock.advance(900);
    assert.equal(starts.slice(1), ['acme/a!']);
    await clock.advance(200);
    assert.equal(starts.slice(1), ['acme/a!', 'acme/b']);
  });
}

t('no eager task begins while tasks are paused, or while another event of its key is queued', async () => {
  const { rig, clock, starts, stateOf } = await withEagerTasks(lasting(20));
  await rig.pipelines.publish('in', [
    { type: 'job', partitionkey: 'a' },
    { type: 'cancel', partitionkey: 'a' },
  ]);
  await clock.advance(100);
  assert.equal([starts.includes('a!'), String(await stateOf('a')).startsWith('cancelled')], [false, true]);
  await rig.pipelines.pause('p', { only: 'tasks' });
  await rig.publish(['b']);
  assert.equal([starts.some((key) => key.startsWith('b')), await stateOf('b')], [false, 'started b']);
});

t('a cancel aborts an eager task within its hold, and a new start replaces it', async () => {
  const { rig, clock, starts, stateOf } = await withEagerTasks(lasting(20), { settings: { concurrency: 2 } });
  await rig.publish(['1:a', '2:b']);
  await rig.publish(['3:a'], { type: 'cancel' });
  await rig.publish(['4:b']);
  assert.is(await stateOf('a'), 'cancelled?');
  await clock.advance(100);
  assert.equal([starts, await stateOf('b')], [['a!', 'b!', 'b'], 'done']);
});

t('a start that replaces a waiting task is not held, so that task never begins', async () => {
  const { rig, clock, starts } = await withEagerTasks(lasting(10), { settings: { concurrency: 1 } });
  await rig.publish(['busy']);
  await rig.publish(['1:a'], { data: { eager: false } });
  await rig.publish(['2:a']);
  await clock.advance(100);
  assert.equal(starts, ['busy!', 'a']);
});

t('an erase aborts an eager task within its hold, and leaves nothing', async () => {
  const aborted: string[] = [];
  const { rig, clock, starts, stateOf } = await withEagerTasks(({ signal, key, clock }) =>
    clock.wait(20, signal).catch(() => aborted.push(key)),
  );
  await rig.publish(['a', 'b']);
  await rig.during(rig.pipelines.erase('a'), () => false);
  await clock.advance(1000);
  assert.equal([starts.length, aborted, await stateOf('a'), await stateOf('b')], [2, ['a'], undefined, 'undefined']);
});

for (const how of ['stop', 'pause', 'reload'] as const) {
  t(`a ${how} within the hold lets the eager task finish, and repeats nothing`, async () => {
    const { rig, clock, starts, uncertain, stateOf } = await withEagerTasks(lasting(20), {
      settings: { concurrency: 1 },
    });
    await rig.publish(['a', 'b']);
    if (how === 'reload') await rig.during(rig.reload(), () => Boolean(rig.status.tasks?.running));
    else await rig.during<unknown>(how === 'stop' ? rig.pipelines.stop() : rig.pipelines.pause('p'));
    if (how === 'pause') await clock.advance(100).then(() => rig.pipelines.resume('p'));
    if (how === 'stop') await rig.restart();
    await clock.advance(1000);
    assert.equal([starts, uncertain, await stateOf('a'), await stateOf('b')], [['a!', 'b'], [], 'done', 'done']);
  });
}

t('after a crash, an event whose eager task may have run is uncertain, and after a clean stop it is not', async () => {
  const { rig, clock, starts, uncertain, stateOf } = await withEagerTasks(lasting(20));
  await rig.publish(['a']);
  await rig.restart();
  await rig.publish(['2:a'], { type: 'cancel' });
  await clock.advance(100);
  assert.equal([starts, uncertain, await stateOf('a')], [['a!', 'a'], ['a'], 'cancelled?']);
  await rig.pipelines.pause('p');
  await rig.publish(['b']);
  await rig.during(rig.pipelines.stop());
  await rig.restart();
  await rig.pipelines.resume('p');
  await clock.advance(100);
  assert.equal([starts.at(-1), uncertain], ['b!', ['a']]);
});

t('a task that ends its process does so as often if it is eager, and then fails', async () => {
  const callsOf = async (eager: boolean): Promise<number> => {
    const { rig, clock, starts, stateOf } = await withEagerTasks(() => rig.die());
    await rig.publish(['a'], { data: { eager } });
    for (let lives = 0; lives < 20 && rig.isDead; lives += 1) {
      await rig.restart();
      await clock.advance(10_000, () => rig.isDead);
    }
    assert.equal([starts[0], await stateOf('a')], [eager ? 'a!' : 'a', 'crashed?']);
    return starts.length;
  };
  assert.is(await callsOf(true), await callsOf(false));
});

t('if its partition is assigned again, an eager task is aborted, and the next call is stored first', async () => {
  const { rig, clock, starts, uncertain, stateOf } = await withEagerTasks(lasting(1000));
  await rig.publish(['a']);
  await rig.reassign();
  await clock.advance(5000);
  assert.equal([starts, uncertain, await stateOf('a')], [['a!', 'a'], ['a'], 'done']);
  assert.match(rig.lines.join('\n'), '1 running tasks are aborted, and may run again');
});

t('if its result is refused, an eager task is aborted, and does not run early again', async () => {
  const aborted: string[] = [];
  const run: Run = ({ signal, key, clock }) => clock.wait(2000, signal).catch(() => aborted.push(key));
  const { rig, clock, starts, uncertain } = await withEagerTasks(run, {
    config: { propagator: 'memory' },
    settings: { stateMiB: 1 },
  });
  const state = 'x'.repeat(150_000);
  await rig.publish(keys(8), { data: { more: { state, tasks: {} } } });
  await rig.publish(['a'], { data: { more: { state } } });
  await clock.advance(5000);
  assert.equal([starts, aborted, uncertain], [['a!'], ['a'], ['a', 'a']]);
  assert.match(rig.pipelines.deadLetters('p').at(-1)?.cause.message ?? '', /have reached stateMiB/);
});

t('a caller gets the result of an eager task only after its commit', async () => {
  const { rig, clock, starts } = await withEagerTasks(lasting(5));
  let reply: unknown;
  const asking = rig.pipelines.request('in', { type: 'job', partitionkey: 'a' }, { timeoutMs: 60_000 });
  void asking.then((value) => (reply = value));
  await clock.advance(1);
  rig.isDead = true;
  await clock.advance(100);
  assert.equal([starts, reply], [['a!'], undefined]);
  rig.isDead = false;
  assert.is(await rig.during(asking), 'done');
});

t.after.each(() => PathRig.closeAll());
t.run();
