/** Tenants and priorities on a virtual clock, and what the operations of a pipeline do to a backlog that it has read ahead. */

import type { EventInit } from '../../../../../../core/events/envelope/envelope.ts';
import { NonRetryableError } from '../../../../../../core/events/results/failure.ts';
import { Backlog } from '../../../../../../core/events/scheduling/fair/backlog.ts';
import { type PathOptions, PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('pipeline/tenants');
t.after.each(() => PathRig.closeAll());

const JOB_MS = 100;
const TURNS = { limits: { perTenant: {} } };

/** Jobs `<tenant>/<n>`, each with its own key unless one is given. */
function jobs(tenant: string, count: number, key?: string): string[] {
  return Array.from({ length: count }, (_, n) => `${tenant}/${n}${key === undefined ? '' : `:${key}`}`);
}

async function start(settings: Record<string, unknown>, more: Partial<PathOptions<unknown>> = {}) {
  const [started, done]: [string[], string[]] = [[], []];
  const rig: PathRig = await PathRig.start({
    handler: (clock) => {
      const work = async (id: string, signal: AbortSignal): Promise<void> => {
        started.push(id);
        await clock.wait(JOB_MS, signal);
        done.push(id);
      };
      return {
        async handle({ id, type, data }, { signal }) {
          if (type === 'arm') return { timers: { t: { afterMs: Number(data) } } };
          if (type === 'bad') throw new NonRetryableError('bad');
          return void (await work(id, signal));
        },
        ...(more.hasState && { onTimer: ({ key }, { signal }) => work(`timer ${key}`, signal) }),
      };
    },
    settings,
    pipeline: { inFlightMax: 32 },
    topic: { partitions: 2 },
    ...more,
  });
  /** How many others start before it. */
  const placeOf = async (id: string, attributes: Partial<EventInit> = {}): Promise<number> => {
    const before = started.length;
    await rig.publish([id], attributes);
    await rig.clock.advance(20 * JOB_MS, () => started.includes(id));
    assert.ok(started.includes(id), `${id} has not started`);
    return started.indexOf(id) - before;
  };
  return { rig, started, done, placeOf };
}

t(
  'behind four tenants with 5,000 jobs each, a fifth starts within one round, and priority 1 at the next free slot',
  async () => {
    const { rig, placeOf } = await start({ ...TURNS, priorities: true, concurrency: 8 }, { pipeline: {} });
    for (const tenant of 'abcd') await rig.publish(jobs(tenant, 5000));
    await rig.clock.advance(2050);
    assert.is(rig.status.running, 8);
    assert.ok(rig.status.inFlight <= 9, `${rig.status.inFlight} jobs are in memory`);
    assert.is(await rig.pipelines.lag('p'), 20_000 - rig.status.handled);
    assert.is(await placeOf('e/1'), 4);
    await rig.clock.advance(JOB_MS / 2);
    assert.is(await placeOf('a/urgent', { priority: 1 }), 0);
  },
);

t('a topic in memory is fair too', async () => {
  const { rig, placeOf } = await start(TURNS, { config: { propagator: 'memory' }, topic: {} });
  await rig.publish(jobs('a', 300));
  assert.is(await placeOf('b/1'), 1);
});

t('a tenant keeps to its concurrency and its rate, and leaves the other slots free', async () => {
  const { rig, started, placeOf } = await start({
    concurrency: 10,
    limits: { perTenant: { concurrent: 2, perSecond: 5 } },
  });
  await rig.publish(jobs('a', 200));
  assert.is(started.length, 2);
  await rig.clock.advance(10_050);
  assert.is(started.length, 55);
  assert.is(rig.status.inFlight, 1);
  assert.is(await placeOf('b/1'), 0);
});

t('a key with a long backlog keeps its order through a restart, and holds up no other key', async () => {
  const { rig, done, placeOf } = await start({ ...TURNS, concurrency: 2 });
  await rig.publish(jobs('a', 150, 'a/hot'));
  assert.is(await placeOf('a/other'), 0);
  await rig.clock.advance(1050);
  await rig.restart();
  await rig.clock.advance(20_000);
  assert.equal(
    done.filter((id) => id !== 'a/other'),
    jobs('a', 150),
  );
});

t(
  'a key has the priority of its oldest waiting event, and without perTenant age decides within a priority',
  async () => {
    const { rig, started } = await start({ priorities: true }, { topic: { partitions: 1 } });
    await rig.publish(jobs('a', 50));
    await rig.publish(['low:k'], { priority: 5 });
    await rig.publish(['high:k', 'urgent'], { priority: '1' });
    await rig.publish(['b/0', 'b/1'], { priority: 'high' });
    await rig.publish(['last'], { priority: 5 });
    await rig.clock.advance(10_000);
    assert.equal(started, ['a/0', 'urgent', ...jobs('a', 50).slice(1), 'b/0', 'b/1', 'low', 'high', 'last']);
    assert.is(rig.lines.filter((line) => /has the priority "high".*count as 3/.test(line)).length, 1);
  },
);

t('timers take turns, leave memory, inherit the priority, and each fires once', async () => {
  const { rig, started, done } = await start({ ...TURNS, priorities: true, concurrency: 4 }, { hasState: true });
  await rig.publish(jobs('a', 300), { type: 'arm', data: 1000 });
  await rig.publish(['b/1'], { type: 'arm', data: 4050 });
  await rig.publish(['a/urgent'], { type: 'arm', data: 4060, priority: 1 });
  await rig.clock.advance(4040);
  assert.ok(rig.status.inFlight <= 5);
  const before = started.length;
  await rig.clock.advance(JOB_MS);
  assert.equal([started[before], started[before + 2]], ['timer a/urgent', 'timer b/1']);
  await rig.restart();
  assert.is(rig.status.stored, 300 - done.length);
  await rig.clock.advance(10_000);
  assert.equal([done.length, new Set(done).size, rig.status.stored], [302, 302, 0]);
});

t("a timer waits for its key's earlier events in the backlog, and goes before the later ones", async () => {
  const { rig, started } = await start({ ...TURNS, priorities: true }, { hasState: true });
  await rig.publish(['a/k'], { type: 'arm', data: 3000, priority: 1 });
  await rig.publish(jobs('a', 100));
  await rig.publish(['before:a/k']);
  await rig.clock.advance(4000);
  await rig.publish(['after:a/k']);
  await rig.clock.advance(10_000);
  assert.equal(started.slice(100), ['before', 'timer a/k', 'after']);
});

t('cancel and erase drop events of the backlog, also beyond what a cancel reads at once', async () => {
  const { rig, started } = await start(TURNS, { pipeline: {} });
  await rig.publish(jobs('a', 150));
  await rig.publish([...jobs('many', 2100, 'a/many'), 'a/one', ...jobs('gone', 40, 'a/gone')]);
  await rig.clock.advance(2050);
  assert.is(await rig.during(rig.pipelines.cancel('p', { key: 'a/one' })), 1);
  await rig.during(rig.pipelines.cancel('p', { key: 'a/many' }));
  await rig.during(rig.pipelines.erase('a/gone'));
  await rig.publish(['later:a/many']);
  await rig.clock.advance(30_000);
  assert.equal([started.slice(150), rig.status.cancelled, rig.status.stored], [['later'], 2101, 0]);
});

for (const how of ['expired', 'cancelled'] as const) {
  t(`the ${how} events of one key leave the backlog in few commits`, async () => {
    const { rig, done } = await start({ limits: { perTenant: { perSecond: 0.2, burst: 1 } } }, { pipeline: {} });
    const expiresat = new Date(rig.clock.now() + 3000).toISOString();
    const count = how === 'expired' ? 300 : 2300;
    await rig.publish(['first:a/k']);
    await rig.publish(jobs('a', count, 'a/k'), how === 'expired' ? { expiresat } : {});
    await rig.clock.advance(2050);
    if (how === 'cancelled') await rig.during(rig.pipelines.cancel('p', { key: 'a/k' }));
    await rig.publish(['last:a/k']);
    let commits = 0;
    rig.znodes.interfere(() => {
      commits += 1;
      return 'none';
    });
    await rig.clock.advance(4000);
    assert.equal([done, rig.status[how]], [['first', 'last'], count]);
    assert.ok(commits < 50, `it took ${commits} commits`);
  });
}

t('a pause holds the backlog, and drain waits for all of it that is not parked', async () => {
  const { rig, done } = await start({ onPoison: 'park', limits: { perTenant: { perSecond: 5, burst: 1 } } });
  await rig.publish(['b/k'], { type: 'bad' });
  await rig.publish([...jobs('b', 40, 'b/k'), ...jobs('a', 40)]);
  await rig.pipelines.pause('p');
  await rig.clock.advance(5000);
  assert.is(done.length, 1);
  await rig.during(rig.pipelines.drain('p'));
  assert.equal([done.length, rig.pipelines.parked('p')[0]?.waiting], [40, 41]);
});

t('setState does not wait for a tenant that is at its limit', async () => {
  const { rig, done } = await start({ limits: { perTenant: { perSecond: 0.01 } } }, { hasState: true });
  await rig.publish(jobs('a', 50, 'a/k'));
  await rig.during(rig.pipelines.setState('p', 'a/k', { state: 1 }));
  assert.is(done.length, 1);
});

for (const [what, next] of [
  ['off', {}],
  ['off, and adding operators', { operators: [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }] }],
] as const) {
  t(`turning the settings on and ${what} with a backlog loses and repeats nothing`, async () => {
    const { rig, done } = await start({});
    const all = Array.from({ length: 200 }, (_, n) => `${n}:t${n % 2}/${n % 5}`);
    await rig.publish(all.slice(0, 150));
    for (const change of [{ settings: TURNS }, { settings: {}, pipeline: { inFlightMax: 32, ...next } }]) {
      rig.options = { ...rig.options, ...change };
      await rig.reload();
      await rig.clock.advance(1050);
    }
    assert.ok(rig.status.stored > 50);
    await rig.publish(all.slice(150));
    await rig.clock.advance(30_000);
    const byKey = (ids: number[]) => ids.sort((a, b) => (a % 10) - (b % 10));
    assert.equal(byKey(done.map(Number)), byKey(all.map((_, n) => n)));
    assert.is(rig.status.stored, 0);
  });
}

t('a new event behind a stored one of a lower priority does not read it again at every step', async () => {
  const { rig, done } = await start({ priorities: true });
  await rig.publish(jobs('a', 200), { priority: 5 });
  await rig.clock.advance(2050);
  // New events now stay in memory, as they do during a slow commit or at `backlogMiB`.
  rig.options = { ...rig.options, settings: {} };
  await rig.reload();
  const { take } = Backlog.prototype;
  let loads = 0;
  Backlog.prototype.take = function (stored) {
    loads += 1;
    take.call(this, stored);
  };
  try {
    await rig.publish(Array.from({ length: 30 }, (_, n) => `new ${n}:a/${170 + n}`));
    await rig.clock.advance(30_000);
  } finally {
    Backlog.prototype.take = take;
  }
  assert.is(done.length, 230);
  assert.ok(loads < 2 * 200, `it loaded ${loads} events`);
});

t("status and a key's timeline say who waits and why, also in a pause after a restart", async () => {
  const { rig } = await start({ concurrency: 9, limits: { perTenant: { concurrent: 2 } } });
  await rig.publish([...jobs('a', 100), ...jobs('b', 50, 'b/k')]);
  await rig.clock.advance(2050);
  const rows = () => rig.status.tenants?.map(({ reason: _, ...row }) => Object.values(row).join(' '));
  assert.equal(rows(), ['a 58 2 2050 perTenant.concurrent', 'b 29 1 2050 keys']);
  const [entry] = await rig.pipelines.timeline('a/99');
  assert.is(
    entry?.reason,
    'tenant "a" has 2 running and 58 waiting, for up to 2 s: it has reached limits.perTenant.concurrent',
  );
  await rig.pipelines.pause('p');
  await rig.restart(1000);
  assert.equal(rows(), ['a 60 0 3050 paused', 'b 30 0 3050 paused']);
});

t('a key with endless tasks gives its slot to a tenant that has none', async () => {
  const started: string[] = [];
  const rig = await PathRig.start({
    declares: { tasks: true },
    settings: TURNS,
    handler: (clock) => ({
      handle: () => ({ tasks: { 70: {}, 101: {}, 131: {} } }),
      runTask: ({ key, name }, { signal }) => clock.wait(started.push(key) && Number(name), signal),
      onTask: ({ name }) => ({ tasks: { [name]: {} } }),
    }),
  });
  await rig.publish(['a/1']);
  await rig.publish(['b/1']);
  await rig.clock.advance(1000);
  assert.equal(
    rig.status.tenants?.map(({ tenant, waiting, oldestMs, heldBy }) => [tenant, waiting, oldestMs, heldBy]),
    [['b', 3, 1000, 'concurrency']],
  );
  await rig.clock.advance(3000);
  assert.is(started.indexOf('b/1'), 100);
});

t('an event of a low priority that outlasts several kills makes no suspects', async () => {
  const { rig } = await start({ priorities: true }, { topic: { partitions: 1 } });
  await rig.publish(jobs('low', 5), { priority: 5 });
  await rig.publish(jobs('a', 50));
  for (const ms of [2050, 250, 250, 250]) await rig.clock.advance(ms).then(() => rig.restart());
  assert.equal(rig.lines, []);
});

t('at backlogMiB the rest waits in the topic, and the log says so', async () => {
  const { rig, done } = await start({ ...TURNS, backlogMiB: 1 });
  await rig.publish(jobs('a', 150), { data: 'x'.repeat(20_000) });
  assert.ok(rig.status.stored > 40 && rig.status.stored < 53);
  assert.match(rig.lines.join(), /reached backlogMiB \(1\)/);
  assert.match(rig.status.readAheadProblem ?? '', 'backlogMiB');
  await rig.clock.advance(16_000);
  assert.is(done.length, 150);
});

t('settings that cannot work say so once', async () => {
  const { rig } = await start({ limits: { perKey: { concurrent: 5 }, perTenant: {} } });
  await rig.publish([...'abcdefghijklmnopqrstuvwxyz']);
  assert.is(rig.lines.length, 2);
  assert.match(rig.lines.join('\n'), /perKey.concurrent is 5.*perTenant.concurrent\n.*no key .* has a "\/"/);
  const operators = [{ use: 'filter', options: { where: { part: 'type', is: 'job' } } }];
  assert.match(
    await start({ priorities: true }, { pipeline: { operators } }).then(String, String),
    /handler.order.*need an index/s,
  );
});

t.run();
