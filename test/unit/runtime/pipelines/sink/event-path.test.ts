/** Faults that lie between two features of an event's path, one by one. test/simulation/event-path.test.ts combines them at random. */

import { NonRetryableError } from '../../../../../core/events/results/failure.ts';
import type { Clock, Handler } from '../../../../../core/hooks/steps.ts';
import { range } from '../../../../support/handler-rig.ts';
import { type PathOptions, PathRig } from '../../../../support/path-rig.ts';
import { assert, suite } from '../../../../support/suite.ts';

const t = suite('runtime/pipelines/sink/event path');
t.after.each(() => PathRig.closeAll());

const linesWith = ({ lines }: { readonly lines: readonly string[] }, pattern: RegExp): number =>
  lines.filter((line) => pattern.test(line)).length;
const backlog = (count: number): string[] => range(count, (n) => `other-${n}`);

/** An order sets a timer for a second, and a payment cancels it. Other events take 100 ms. */
function orders(seen: string[], more: Partial<PathOptions<unknown>> = {}): PathOptions<unknown> {
  const handler = (clock: Clock): Handler => ({
    async handle({ id }, { signal }) {
      if (id.startsWith('other')) return void (await clock.wait(100, signal));
      seen.push(id);
      return { timers: { unpaid: id === 'order' ? { afterMs: 1000 } : null } };
    },
    onTimer: () => void seen.push('reminder'),
  });
  return { handler, hasState: true, pipeline: { inFlightMax: 4 }, ...more };
}

for (const propagator of ['log', 'memory']) {
  t(
    `over ${propagator}, a timer waits for an earlier event behind a backlog, and status says why it is late`,
    async () => {
      const seen: string[] = [];
      const rig = await PathRig.start(orders(seen, { config: { propagator } }));
      await rig.publish(['order:ada', ...backlog(100), 'paid:ada'], { time: '2099-01-01T00:00:00Z' });
      await rig.clock.advance(7000);
      assert.equal([rig.status.lateTimers?.cause, rig.status.lateTimers?.lateMs], ['backlog', 6000]);
      await rig.clock.advance(20_000);
      assert.equal([seen, rig.status.lateTimers], [['order', 'paid'], null]);
    },
  );
}

t('a timer comes before an event that was stored after it came due, and the log says that it is late', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(orders(seen));
  await rig.publish(['order:ada', ...backlog(200)]);
  await rig.clock.advance(1500);
  await rig.publish(['paid:ada'], { time: '2000-01-01T00:00:00Z' });
  await rig.clock.advance(30_000);
  assert.equal(
    [seen, linesWith(rig, /a timer is \d+ s late: about \d+ earlier events/)],
    [['order', 'reminder', 'paid'], 1],
  );
});

t('after downtime, the backlog comes before the timers that came due meanwhile', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(orders(seen));
  await rig.publish(['order:ada', ...backlog(20), 'paid:ada']);
  await rig.restart(60_000);
  await rig.clock.advance(10_000);
  assert.equal(seen, ['order', 'paid']);
});

t('timers that keep setting themselves do not starve an event', async () => {
  let [polls, stoppedAfter] = [0, -1];
  const handler = (clock: Clock): Handler => ({
    handle({ id }) {
      if (id === 'stop') stoppedAfter = polls;
      return { timers: { poll: { afterMs: 10 } } };
    },
    async onTimer(_, { signal }) {
      await clock.wait(100, signal);
      polls += 1;
      return { timers: { poll: { afterMs: 10 } } };
    },
  });
  const rig = await PathRig.start({ handler, hasState: true, settings: { concurrency: 50 } });
  for (let part = 0; part < 10; part += 1) await rig.publish(range(500, (n) => `device-${part}-${n}`));
  await rig.clock.advance(1500);
  const before = polls;
  await rig.publish(['stop:another']);
  await rig.clock.advance(1000);
  assert.ok(stoppedAfter >= before && stoppedAfter - before < 400, `after ${stoppedAfter - before} polls`);
  assert.is(rig.status.lateTimers?.cause, 'busy');
});

t('timers of a handler that no longer declares state wait, and say so', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(orders(seen));
  await rig.publish(['order:ada']);
  rig.options = { handler: () => ({ handle() {} }) };
  await rig.reload();
  await rig.clock.advance(20_000);
  assert.equal(
    [rig.status.lateTimers?.cause, linesWith(rig, /only while the handler declares state/)],
    ['no-state', 1],
  );
  rig.options = orders(seen);
  await rig.reload();
  assert.equal(seen, ['order', 'reminder']);
});

for (const what of ['event', 'timer']) {
  t(
    `the long backoff of a failed ${what}, its attempt and its place survive a restart, a stop and a reload`,
    async () => {
      const calls: string[] = [];
      const handler = (clock: Clock): Handler => {
        const fail = (attempt: number): void => {
          calls.push(`${attempt} at ${Math.round(clock.elapsedMs() / 60_000)}`);
          if (attempt < 4) throw new Error('later');
        };
        return {
          handle({ id }, { attempt }) {
            if (id === 'next') calls.push(id);
            else if (what === 'event') fail(attempt);
            return id === 'first' && what === 'timer' ? { timers: { t: { afterMs: 0 } } } : {};
          },
          onTimer: (_, { attempt }) => fail(attempt),
        };
      };
      const retry = { attempts: 4, delayMs: 60_000, maxDelayMs: 60_000, jitter: 0 };
      const rig = await PathRig.start({ handler, hasState: true, settings: { retry } });
      await rig.publish(['first:a']);
      await rig.publish(['next:a']);
      await rig.restart(1000);
      await rig.clock.advance(60_000);
      await rig.during(rig.pipelines.stop());
      await rig.restart();
      await rig.clock.advance(60_000);
      await rig.reload();
      await rig.clock.advance(60_000);
      assert.equal(
        [calls, rig.status.stored, rig.status.timers],
        [['1 at 0', '2 at 1', '3 at 2', '4 at 3', 'next'], 0, 0],
      );
    },
  );
}

t('a backoff survives a restart, although a setState has overtaken its event', async () => {
  const attempts: number[] = [];
  const handler = (clock: Clock): Handler => ({
    async handle({ id }, { attempt, signal }) {
      if (id !== 'flaky') return void (await clock.wait(10, signal));
      attempts.push(attempt);
      await clock.wait(100, signal);
      throw new Error('later');
    },
  });
  const retry = { attempts: 4, delayMs: 5000, maxDelayMs: 5000, jitter: 0 };
  const rig = await PathRig.start({ handler, hasState: true, settings: { retry } });
  await rig.publish(['flaky:a']);
  await rig.clock.advance(5150);
  // It takes the only slot first, so the setState is still at the front when the backoff is to be stored.
  await rig.publish(['other:b']);
  await rig.during(rig.pipelines.setState('p', 'a', { state: 1 }));
  await rig.restart();
  await rig.clock.advance(5050);
  assert.equal(attempts, [1, 2, 3]);
});

t('a pause survives a restart and a reload until a resume or a drain, and the start names it', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(orders(seen));
  await rig.pipelines.pause('p');
  await rig.publish(['1']);
  await rig.restart();
  await rig.reload();
  assert.equal([seen, rig.status.state, linesWith(rig, /^p: it starts paused.*events resume p/)], [[], 'paused', 1]);
  await rig.during(rig.pipelines.drain('p'));
  await rig.restart();
  assert.equal([seen, rig.status.state], [['1'], 'running']);
});

t('a pause holds a drain up, and keeps no processor busy meanwhile', async () => {
  const rig = await PathRig.start(orders([], { pipeline: { inFlightMax: 1 } }));
  await rig.publish(backlog(3));
  const drained = rig.pipelines.drain('p', { withinMs: 600_000 });
  await rig.pipelines.pause('p');
  await rig.clock.advance(1000);
  await rig.pipelines.resume('p');
  assert.equal([await rig.during(drained), rig.status.handled], [true, 3]);
});

/** `huge` ends the process. */
async function withKiller(isTimer: boolean, settings: Record<string, unknown>) {
  const calls: string[] = [];
  const call = async (id: string, attempt: number): Promise<void> => {
    if (!rig.isDead) calls.push(`${id} ${attempt}`);
    if (id === 'huge' || rig.isDead) await rig.die();
  };
  const handler = (): Handler => ({
    async handle({ id }, { attempt }) {
      if (id === 'huge' && isTimer) return { timers: { huge: { afterMs: 0 } } };
      return void (await call(id, attempt));
    },
    onTimer: ({ name }, { attempt }) => call(name, attempt),
  });
  const rig: PathRig = await PathRig.start({ handler, hasState: true, settings });
  return { rig, calls };
}

for (const isTimer of [false, true]) {
  t(`${isTimer ? 'a timer' : 'an event'} that ends the process is a dead letter after seven crashes`, async () => {
    const { rig, calls } = await withKiller(isTimer, { concurrency: 5 });
    await rig.publish(['before', 'huge:k', 'after']);
    await rig.restartUntilAlive();
    await rig.publish(['next:k']);
    assert.equal(
      calls.filter((call) => call.startsWith('huge')),
      Array(7).fill('huge 1'),
    );
    assert.ok(
      ['before 1', 'after 1', 'next 1'].every((call) => calls.includes(call)),
      String(calls),
    );
    const letters = rig.pipelines
      .deadLetters()
      .map(({ attempts, cause }) => [attempts, cause.message.split(': ').at(-1)]);
    assert.equal(letters, [[1, 'the process ended 2 times while this event ran alone']]);
    assert.ok(linesWith(rig, /They now run one at a time/) > 0);
  });
}

t('one kill makes no suspects, but repeated kills do', async () => {
  const handler = (clock: Clock): Handler => ({ handle: (_, { signal }) => clock.wait(5000, signal) });
  const rig = await PathRig.start({ handler });
  await rig.publish(['slow']);
  await rig.restart(10);
  assert.is(linesWith(rig, /one at a time/), 0);
  for (let kills = 0; kills < 2; kills += 1) await rig.restart(10);
  assert.ok(linesWith(rig, /one at a time/) > 0);
});

t('kills cost a slow event no last attempt, and orderly stops make no suspects', async () => {
  const handler = (clock: Clock): Handler => ({ handle: (_, { signal }) => clock.wait(5000, signal) });
  const rig = await PathRig.start({ handler, settings: { retry: { attempts: 1 } } });
  await rig.publish(['slow']);
  for (let kills = 0; kills < 4; kills += 1) await rig.restart(10);
  await rig.clock.advance(6000);
  assert.equal([rig.status.handled, rig.status.deadLetters], [1, 0]);
  rig.lines.length = 0;
  await rig.pipelines.pause('p');
  await rig.publish(['waits']);
  for (let stops = 0; stops < 4; stops += 1) await rig.during(rig.pipelines.stop()).then(() => rig.restart());
  assert.is(linesWith(rig, /one at a time/), 0);
});

t('a parked event that ends the process stays parked through restarts and reloads, until it is released', async () => {
  const { rig, calls } = await withKiller(false, { onPoison: 'park' });
  await rig.publish(['huge:k']);
  await rig.restartUntilAlive();
  calls.length = 0;
  await rig.during(rig.pipelines.stop());
  await rig.restart();
  await rig.reload();
  assert.equal([calls, rig.status.parkedKeys], [[], 1]);
  await rig.during(rig.pipelines.release({ pipeline: 'p' }));
  assert.equal(calls, ['huge 1']);
});

t('neither kills that are far apart nor partitions that are assigned again make suspects', async () => {
  const rig = await PathRig.start(failing([], { settings: { onPoison: 'park' } }));
  await rig.publish(['bad:a']);
  for (const _ of [1, 2, 3]) await rig.restart();
  await rig.clock.advance(300_000);
  rig.lines.length = 0;
  await rig.restart();
  for (const _ of [1, 2, 3]) await rig.reassign();
  assert.equal([linesWith(rig, /one at a time/), rig.status.parkedKeys], [0, 1]);
});

t('an event whose result is refused stays parked, although a later result of its key is discarded', async () => {
  const calls: string[] = [];
  const handler = (): Handler => ({
    handle({ id }) {
      assert.ok(calls.push(id) < 100);
      return { events: [{ topic: id === 'bad' ? 'nowhere' : 'out', event: { type: 'seen' } }] };
    },
  });
  const rig = await PathRig.start({ handler, settings: { onPoison: 'park' }, config: { topics: { in: {}, out: {} } } });
  await rig.publish(['bad:a', 'next:a']);
  await rig.clock.advance(10_000);
  assert.equal([calls.filter((id) => id === 'bad').length, rig.status.parked], [3, 2]);
});

t('a timer that was stored behind an event, and is parked, is gone once it is skipped', async () => {
  const handler = (): Handler => ({
    handle({ id }, { attempt }) {
      if (id === 'arm') return { timers: { t: { afterMs: 100 } } };
      if (attempt < 3) throw new Error('later');
      return {};
    },
    onTimer() {
      throw new NonRetryableError('no');
    },
  });
  const settings = { onPoison: 'park', retry: { attempts: 3, delayMs: 2000, maxDelayMs: 2000, jitter: 0 } };
  const rig = await PathRig.start({ handler, hasState: true, settings });
  await rig.publish(['arm:a', 'flaky:a']);
  await rig.clock.advance(10_000);
  assert.is(await rig.during(rig.pipelines.release({ pipeline: 'p', by: 'skip' })), 1);
  await rig.clock.advance(1000);
  assert.equal([rig.status.parked, rig.status.keys], [0, 0]);
});

t('without leftover work, neither a start nor an event writes anything about crashes', async () => {
  const rig = await PathRig.start(orders([]));
  await rig.publish(['1']);
  await rig.restart();
  await rig.publish(['2']);
  assert.is(rig.znodes.text('/threadkeeper/pipelines/p/starts'), null);
});

/** Events with the id `bad`, and all timers, fail until they are redriven. */
function failing(seen: string[], more: Partial<PathOptions<unknown>> = {}): PathOptions<unknown> {
  let isFirst = true;
  const handler = (): Handler => ({
    handle({ id }) {
      if (id === 'bad') throw new NonRetryableError('no');
      seen.push(id);
      return id === 'arm' ? { timers: { t: { afterMs: 10 } } } : {};
    },
    onTimer() {
      if (isFirst) {
        isFirst = false;
        throw new NonRetryableError('no');
      }
      seen.push('timer');
    },
  });
  return { handler, hasState: true, ...more };
}

for (const propagator of ['log', 'memory']) {
  t(`over ${propagator}, a redrive passes neither the topic nor its schema`, async () => {
    const seen: string[] = [];
    const config = { propagator, schemas: { in: { schema: { type: 'number' } } } };
    const rig = await PathRig.start(failing(seen, { config }));
    await rig.publish(['bad:a', 'arm:b'], { data: 1 });
    await rig.clock.advance(100);
    assert.is((await rig.during(rig.pipelines.redrive({ pipeline: 'p' }))).redriven, 2);
    assert.equal([seen, rig.published.length, rig.pipelines.deadLetters()], [['arm', 'bad~r1', 'timer'], 2, []]);
  });

  t(`over ${propagator}, a discarded timer leaves nothing of its key`, async () => {
    const rig = await PathRig.start(failing([], { config: { propagator } }));
    await rig.publish(['arm:a']);
    await rig.clock.advance(100);
    assert.is(rig.status.keys, 1);
    await rig.during(rig.pipelines.redrive({ pipeline: 'p', discards: true }));
    assert.equal([rig.status.keys, rig.status.storeBytes], [0, 0]);
  });
}

t('a handler that no longer has state gets neither a redriven timer nor a discarded one', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(failing(seen));
  await rig.publish(['arm:a']);
  await rig.clock.advance(100);
  rig.options = failing(seen, { hasState: false });
  await rig.reload();
  assert.is((await rig.during(rig.pipelines.redrive({ pipeline: 'p' }))).unfit, 1);
  await rig.during(rig.pipelines.redrive({ pipeline: 'p', discards: true }));
  assert.equal([seen, rig.pipelines.deadLetters()], [['arm'], []]);
});

t('an edited dead letter is checked against the schema, and reaches only its pipeline', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(failing(seen, { config: { schemas: { in: { schema: { type: 'number' } } } } }));
  await rig.publish(['bad:a'], { data: 1 });
  const send = (data: unknown) =>
    rig.during(
      rig.pipelines.redrive({ pipeline: 'p', limit: 1, edited: { type: 'job', id: 'fixed', partitionkey: 'a', data } }),
    );
  await assert.rejects(send('two'), /does not match the schema of topic in/);
  await send(2);
  assert.equal([seen, rig.published.length, rig.pipelines.deadLetters()], [['fixed~r1'], 1, []]);
});

t('an event that is redriven in a pause survives a restart, and is handled once', async () => {
  const seen: string[] = [];
  const rig = await PathRig.start(failing(seen));
  await rig.publish(['bad:a']);
  await rig.pipelines.pause('p');
  await rig.during(rig.pipelines.redrive({ pipeline: 'p' }));
  await rig.restart();
  await rig.pipelines.resume('p');
  await rig.clock.advance(0);
  await rig.restart();
  assert.equal(seen, ['bad~r1']);
});

t("the topic's retention does not delete dead letters", async () => {
  const rig = await PathRig.start(failing([], { topic: { retentionMs: 1000 } }));
  await rig.publish(['bad:a']);
  await rig.restart(30 * 86_400_000);
  assert.is((await rig.during(rig.pipelines.redrive({ pipeline: 'p', dryRun: true }))).matched, 1);
});

t('after operators, limits count the calls of the handler, and its keys', async () => {
  const callsWith = async (limits: unknown, operator: unknown, events: readonly string[]): Promise<number> => {
    const calls: string[] = [];
    const handler = (): Handler => ({ handle: ({ id }) => void calls.push(id) });
    const rig = await PathRig.start({ handler, settings: { limits }, pipeline: { operators: [operator] } });
    await rig.publish(events, { data: backlog(30) });
    await rig.clock.advance(1900);
    return calls.length;
  };
  const split = { use: 'split', options: { part: 'data' } };
  const all = { use: 'filter', options: { where: { part: 'type', is: 'job' } } };
  const perKey = { perKey: { perSecond: 1, burst: 1 } };
  assert.is(await callsWith({ perSecond: 2, burst: 1 }, split, ['1']), 4);
  assert.is(await callsWith(perKey, all, backlog(50)), 50);
  assert.is(
    await callsWith(
      perKey,
      all,
      range(50, (n) => `${n}:hot`),
    ),
    2,
  );
});

t.run();
