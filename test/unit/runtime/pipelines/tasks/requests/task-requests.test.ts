import { NonRetryableError } from '../../../../../../core/events/results/failure.ts';
import { defineHandler } from '../../../../../../core/hooks/define.ts';
import type { TaskSetting } from '../../../../../../core/hooks/tasks.ts';
import { PathRig } from '../../../../../support/path-rig.ts';
import { assert, suite } from '../../../../../support/suite.ts';

const t = suite('runtime/pipelines/task-requests');
t.after.each(() => PathRig.closeAll());
const DAY = 86_400_000;

const shown = (text: string): string => (text.length > 100 ? `${text.length} characters` : text);

/** An event's data is its `tasks`, and the state lists the outcomes. */
const caller = defineHandler<undefined, string[]>({
  name: 'caller',
  tasks: true,
  create: () => ({
    handle: ({ data }) => ({ tasks: data, state: undefined }),
    onTask: ({ result, error }, { state = [] }) => ({
      state: [...state, error ? `${error.code}${error.isUncertain ? '?' : ''}` : shown(String(result))],
    }),
  }),
});

const child = defineHandler<undefined, string | null>({
  name: 'child',
  state: true,
  create: () => ({
    handle({ type, data, traceparent, priority }, { state, replyLater }) {
      if (type === 'bad') throw new NonRetryableError('bad');
      if (type === 'priority') return { reply: priority };
      if (type === 'large') return { reply: 'x'.repeat(Number(data)) };
      if (type === 'later') return { state: replyLater() };
      if (type === 'now') return { replies: [{ to: state, reply: data }] };
      return { reply: traceparent ?? data };
    },
  }),
});
const stateless = defineHandler({ name: 'stateless', create: () => ({ handle: () => ({ reply: 'plain' }) }) });

const P = { name: 'p', topic: 'in', handler: caller };
const CHILD = { name: 'child', topic: 'jobs', handler: child };

function asking(type: string, attributes = {}, setting: TaskSetting = {}): TaskSetting {
  return { request: { topic: 'jobs', event: { type, partitionkey: 'c', data: 'yes', ...attributes } }, ...setting };
}

async function pair(more = {}) {
  const config = { topics: { in: {}, jobs: { partitions: 2 } }, pipelines: [P, CHILD], ...more };
  const rig = await PathRig.start({ handler: () => ({}), config });
  return {
    rig,
    ask: (job: unknown, attributes = {}) =>
      rig.publish([`${rig.published.length}:a`], { data: { job }, ...attributes }),
    answer: (data: string) => rig.during(rig.pipelines.publish('jobs', [{ type: 'now', partitionkey: 'c', data }])),
    outcomes: () => rig.pipelines.keysOf('p').stateOf('a'),
    stored: () =>
      rig.pipelines
        .keysOf('child')
        .query((all) => all.noteNames({ from: '', before: '~', limit: 99 }).filter((name) => name.includes('r/'))),
    restartWith(...pipelines: object[]) {
      rig.options = { ...rig.options, config: { ...config, pipelines } };
      return rig.restart();
    },
  };
}

for (const propagator of ['log', 'memory']) {
  t(`over ${propagator}, the reply is the result of the task, and nothing stays behind`, async () => {
    const { rig, ask, outcomes, stored } = await pair({ propagator });
    await ask(asking('echo', {}, { timeoutMs: 5000 }));
    assert.equal(await outcomes(), ['yes']);
    await rig.clock.advance(10_000);
    assert.equal([await outcomes(), await stored(), rig.status.tasks?.requests], [['yes'], [], undefined]);
  });
}

t('a request waits for days without a slot, and a drain does not wait for it', async () => {
  const { rig, ask, answer, outcomes } = await pair();
  await ask(asking('later'));
  assert.equal([rig.status.tasks?.requests, rig.status.tasks?.running, rig.status.tasks?.waiting], [1, 0, 0]);
  await rig.during(rig.pipelines.drain());
  await rig.restart(40 * DAY);
  await answer('first');
  await answer('second');
  assert.equal(await outcomes(), ['first']);
});

t('a reply waits for a caller that is removed, and then beats its timeout', async () => {
  const { rig, ask, answer, outcomes, restartWith } = await pair();
  await ask(asking('later', {}, { timeoutMs: 2 * DAY }));
  await restartWith(CHILD);
  await answer('kept');
  await rig.clock.advance(3 * DAY);
  await restartWith(P, CHILD);
  assert.equal(await outcomes(), ['kept']);
});

t('a paused caller gets its outcome after the pause', async () => {
  const { rig, ask, answer, outcomes } = await pair();
  await ask(asking('later'));
  await rig.pipelines.pause('p');
  await answer('kept');
  await rig.restart(DAY);
  assert.is(await outcomes(), undefined);
  await rig.during(rig.pipelines.resume('p'));
  assert.equal(await outcomes(), ['kept']);
});

t('a timeout, an abort and a replacement are uncertain, and their late replies are removed', async () => {
  const { rig, ask, answer, outcomes, stored } = await pair();
  await ask(asking('later', {}, { timeoutMs: 1000 }));
  await rig.clock.advance(1000);
  await answer('late');
  for (const job of [asking('later'), null, asking('later'), asking('echo')]) await ask(job);
  await answer('late');
  assert.equal(await outcomes(), ['timeout?', 'cancelled?', 'cancelled?', 'yes']);
  await rig.clock.advance(5000);
  assert.equal(await stored(), []);
});

t('a dead letter, an expiry, a duplicate, a cancel and setState each give an error', async () => {
  const { rig, ask, outcomes } = await pair({
    topics: { jobs: { propagator: { use: 'log', options: { dedupeMs: DAY } } } },
  });
  await ask(asking('bad', { id: 'same' }));
  await ask(asking('echo', { id: 'same' }));
  await ask(asking('echo', { expiresat: '1970-01-01T00:00:00Z' }));
  await ask(asking('echo', { notbefore: '2999-01-01T00:00:00Z' }));
  await rig.during(rig.pipelines.cancel('child', { key: 'c' }));
  await ask(asking('later'));
  await rig.during(rig.pipelines.setState('child', 'c', { state: null }));
  assert.equal(await outcomes(), ['dead-letter', 'duplicate?', 'expired', 'cancelled?', 'cancelled?']);
});

t('an erase of the other key gives an error, whether it has read the event or not', async () => {
  const { rig, ask, outcomes } = await pair();
  await ask(asking('later'));
  await rig.during(rig.pipelines.erase('other'));
  assert.is(await outcomes(), undefined);
  await rig.during(rig.pipelines.erase('c', { pipelines: ['child'] }));
  await rig.pipelines.pause('child');
  await rig.restart();
  await ask(asking('echo'));
  await rig.during(rig.pipelines.erase('c'));
  assert.equal(await outcomes(), ['cancelled?', 'cancelled?']);
});

t('pipeline selects who replies, also a handler without state or after operators', async () => {
  const operators = [{ use: 'filter', options: { where: { part: 'type', is: 'echo' } } }];
  const pipelines = [P, CHILD, { name: 'plain', topic: 'jobs', operators, handler: stateless }];
  const { ask, outcomes } = await pair({ pipelines });
  for (const type of ['echo', 'other']) await ask({ request: { ...asking(type).request, pipeline: 'plain' } });
  assert.equal(await outcomes(), ['plain', 'filtered']);
});

t('a reply can have 4 MB, and a sweep or an erase removes all its pieces', async () => {
  const { rig, ask, outcomes, stored, restartWith } = await pair();
  for (const data of [3_999_998, 3_999_999]) await ask(asking('large', { data }));
  await rig.clock.advance(10_000);
  assert.equal([await outcomes(), await stored()], [['3999998 characters', 'dead-letter'], []]);
  await ask(asking('large', { data: 600_000, notbefore: new Date(rig.clock.now() + 1000).toISOString() }));
  await restartWith(CHILD);
  await rig.clock.advance(1000);
  assert.is((await stored()).length, 5);
  await rig.during(rig.pipelines.erase('c'));
  assert.equal(await stored(), []);
});

const SHORT = { jobs: { propagator: { use: 'log', options: { partitions: 2, retentionMs: DAY } } } };
const SPLIT = {
  ...CHILD,
  handler: { use: child, order: 'key' },
  operators: [{ use: 'filter', options: { where: { part: 'data', is: 'yes' } } }],
};
const FAIR = { ...CHILD, handler: { use: child, limits: { perTenant: { perSecond: 0.001, burst: 1 } } } };

for (const [name, replier] of Object.entries({ 'a handler': CHILD, 'a handler after operators': SPLIT })) {
  t(`a request to ${name} ends once retention has dropped its event, unless the event was read`, async () => {
    const { rig, ask, answer, outcomes } = await pair({ topics: SHORT, pipelines: [P, replier] });
    const notbefore = new Date(rig.clock.now() + 4 * DAY).toISOString();
    await ask(null, { data: { taken: asking('later'), delayed: asking('echo', { notbefore }) } });
    await rig.pipelines.pause('child');
    await rig.restart();
    await ask(null, { data: { keyed: asking('echo'), keyless: asking('echo', { partitionkey: undefined }) } });
    await rig.clock.advance(DAY / 24);
    assert.is(await outcomes(), undefined);
    await rig.restart(3 * DAY);
    await rig.during(rig.pipelines.resume('child'));
    await rig.clock.advance(60_000);
    assert.equal(await outcomes(), ['cancelled?', 'cancelled?']);
    assert.match(rig.lines.join(), /2 requests to pipeline child are cancelled.*retention/);
    await rig.restart(DAY);
    await answer('yes');
    assert.equal(await outcomes(), ['cancelled?', 'cancelled?', 'yes', 'yes']);
  });
}

t("requests that wait in a tenant's backlog or behind a parked event are not lost", async () => {
  const parking = { ...CHILD, handler: { use: child, onPoison: 'park' } };
  for (const replier of [FAIR, parking]) {
    const { rig, ask, outcomes } = await pair({ pipelines: [P, { ...replier, inFlightMax: 4 }] });
    await rig.during(rig.pipelines.publish('jobs', [{ type: 'bad', partitionkey: 'c' }]));
    await ask(null, { data: Object.fromEntries(Array.from({ length: 40 }, (_, n) => [n, asking('echo')])) });
    await rig.clock.advance(300_000);
    assert.ok((rig.pipelines.status().pipelines[1]?.stored ?? 0) >= 40);
    assert.is(await outcomes(), undefined);
  }
});

t(
  'a request ends if its error was never stored: after dedupeMs and a crash, or an erase without the caller',
  async () => {
    const topics = { jobs: { propagator: { use: 'log', options: { dedupeMs: DAY } } } };
    const { rig, ask, outcomes, restartWith } = await pair({ topics });
    await ask(asking('later', { id: 'same' }));
    await restartWith(CHILD);
    await rig.during(rig.pipelines.erase('c'));
    await restartWith(P, CHILD);
    await rig.clock.advance(60_000);
    await ask(asking('echo', { id: 'twice' }));
    let commits = 0;
    // The event is published, and its result is committed.
    const repair = rig.znodes.interfere(() => (++commits > 2 ? 'request lost' : 'none'));
    await ask(asking('echo', { id: 'twice' }));
    await rig.close();
    repair();
    await rig.restart();
    await rig.clock.advance(60_000);
    assert.equal(await outcomes(), ['cancelled?', 'yes', 'cancelled?']);
  },
);

t('a request inherits its priority, unless it has its own', async () => {
  const { ask, outcomes } = await pair();
  for (const own of [{}, { priority: 5 }]) await ask(asking('priority', own), { priority: 1 });
  assert.equal(await outcomes(), ['1', '5']);
});

t('a request continues its trace', async () => {
  const { ask, outcomes } = await pair();
  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
  await ask(asking('echo'), { traceparent });
  assert.equal(await outcomes(), [traceparent]);
});

t('status and the log name a removed pipeline that owes a reply', async () => {
  const { rig, ask, restartWith } = await pair();
  await ask(asking('later'));
  await restartWith(P);
  assert.match(rig.status.tasks?.reason ?? '', 'removed pipeline child');
  assert.match(rig.lines.join(), 'removed pipeline child');
});

t('status and the log name a request that has waited for a day, unless it has a timeout', async () => {
  const { rig, ask, answer } = await pair();
  await ask(asking('later', {}, { timeoutMs: 9 * DAY }));
  await rig.restart(DAY);
  await rig.clock.advance(DAY / 12);
  assert.is(rig.status.tasks?.reason, null);
  await ask(asking('later'));
  await rig.restart(DAY);
  await rig.clock.advance(DAY / 12);
  for (const text of [rig.status.tasks?.reason ?? '', rig.lines.join()])
    assert.match(text, /task "job" of key "a" has waited for pipeline child since .*abort it/);
  await answer('at last');
  assert.is(rig.status.tasks?.reason, null);
});

t('a request that cannot work fails its event at once, and sends nothing', async () => {
  const { rig, ask } = await pair({ propagator: 'memory' });
  const { request } = asking('echo');
  const refusals = [
    [{ request }, 'needs a timeoutMs'],
    [{ request: { ...request, topic: 'none' } }, 'no pipeline handles topic none'],
    [{ request: { ...request, timeoutMs: 1 } }, 'put it beside request'],
    [{ request: { topic: 'jobs' } }, 'tasks.job.request.event: expected an object'],
    [{ request, retry: { attempts: 2 } }, 'is sent once'],
  ] as const;
  for (const [job, message] of refusals) {
    await ask(job);
    assert.match(rig.pipelines.deadLetters('p').at(-1)?.cause.message ?? '', message);
  }
  assert.equal([rig.status.tasks?.requests, rig.pipelines.status().pipelines[1]?.handled], [undefined, 0]);
});

t.run();
