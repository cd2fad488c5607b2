/** Calls that you can repeat: `id` in `start`, `send` and `result`, for jobs and workflows, on virtual time. */

import {
  type CloudEvent,
  type EventInit,
  fields,
  number,
  plainRecord,
  type TopicRef,
} from '../../../../core/hooks/index.ts';
import {
  defineJob,
  defineWorkflow,
  type RunPlugin,
  type RunsHandle,
  runsOf,
} from '../../../../plugins/workflow/index.ts';
import { MapZnodes, type TestTopology, testTopology, VirtualClock } from '../../../../runtime/app/testing.ts';
import { collect } from '../../../support/collect.ts';
import { assert, suite } from '../../../support/suite.ts';

const t = suite('plugins/workflow, repeats');
const MINUTE = 60_000;
const REUSED = /its id "a" was used before, with other data/;
const key = 'k';

let topology: TestTopology;
let runs: RunsHandle;
/** With the same seed, as most tests of users do. */
let restart: (definition?: RunPlugin) => Promise<void>;
let calls: unknown[];
t.after.each(() => topology?.close());

async function open(first: RunPlugin): Promise<void> {
  const place = { propagator: 'log', clock: new VirtualClock(), znodes: new MapZnodes() };
  const start = async (definition = first): Promise<void> => {
    topology = await testTopology({ ...place, handlers: [definition] });
    runs = runsOf(topology, definition);
  };
  restart = (definition) => topology.close().then(() => start(definition));
  calls = [];
  await start();
}

function work(data: unknown): unknown {
  calls.push(data);
  return data;
}

const logged = (): string => topology.lines.join('\n');
const job = (settings = {}): RunPlugin => defineJob({ name: 'work', run: ({ data }) => work(data), ...settings });
const flow = (settings = {}): RunPlugin =>
  defineWorkflow({
    name: 'work',
    version: 1,
    run: ({ data }, { step }) => step('work', () => work(data)),
    ...settings,
  });
const restarting = (settings = {}) => flow({ restart: true, ...settings });
const ledger = (settings = {}): RunPlugin =>
  defineWorkflow({
    name: 'work',
    version: 1,
    async run(_, { step, waitFor }) {
      for (;;) {
        const { data } = await waitFor('paid');
        await step('book', () => work(data));
      }
    },
    ...settings,
  });

/** From now on, each publish is stored and then fails with this one error. @returns the end of that */
function loseResponses(error: Error): () => void {
  const publish = topology.publish.bind(topology);
  const lose = (topic: TopicRef, event: EventInit) => publish(topic, event).then(() => Promise.reject(error));
  Object.assign(topology, { publish: lose });
  return () => Object.assign(topology, { publish });
}

for (const [kind, define] of Object.entries({ job, workflow: flow, 'workflow with restart': restarting })) {
  t(`a ${kind} runs once for an id without a key, also across a restart, and warns only of other data`, async () => {
    await open(define());
    const started = await runs.start(1, { id: 'a' });
    await restart();
    assert.equal(await runs.start(1, { id: 'a' }), started);
    assert.not.match(logged(), /ignored|starts nothing/);
    await runs.start(2, { id: 'a' });
    assert.match(logged(), REUSED);
    await runs.start(3, { id: 'b' });
    assert.equal([calls, await runs.result(started.key, { id: 'a' })], [[1, 3], 1]);
  });

  t(`starts of a ${kind} that fail with one error each get their own key and id, and then count once`, async () => {
    await open(define());
    const recover = loseResponses(new DOMException('the pipelines have closed', 'AbortError'));
    const errors = [];
    for (const data of [0, 1, 2]) errors.push(await runs.start(data).catch((error) => error));
    recover();
    for (const [data, error] of errors.entries()) {
      assert.equal([error instanceof DOMException, String(error)], [true, 'AbortError: the pipelines have closed']);
      await runs.start(data, { key: error.key, id: error.id });
      assert.is(await runs.result(error.key, { id: error.id }), data);
    }
    assert.equal(calls, [0, 1, 2]);
  });

  t(`result says why a start of a ${kind} has no run, and finds that run after a redrive`, async () => {
    await open(define({ input: fields({ cents: number() }) }));
    await topology.publish('work', { type: 'start', partitionkey: key, id: 'a', data: 'text' });
    await assert.rejects(runs.result(key, { id: 'a' }), /start "a" of key "k".*dead letters.*schema/);
    await restart(define());
    await topology.redrive('work');
    assert.is(await runs.result(key, { id: 'a' }), 'text');
    await assert.rejects(runs.result(key, { id: 'typo' }), /start "typo" of key "k" of work has no run/);
  });

  t(`a repeat leaves a ${kind} alone that a stricter schema would refuse`, async () => {
    await open(define());
    await runs.start('text', { key, id: 'a' });
    await restart(define({ input: fields({ cents: number() }) }));
    await runsOf(topology, define()).start('text', { key, id: 'a' });
    assert.equal([await runs.result(key), topology.deadLetters()], ['text', []]);
  });

  t(`a dropped start of a ${kind} rejects with the reason, and its repeat is dropped too`, async () => {
    await open(define(kind === 'job' ? { ifOpen: 'ignore' } : {}));
    await runs.start(1, { key, id: 'a', delayMs: MINUTE });
    await runs.start(2, { key, id: 'b' });
    const reason = kind === 'job' ? /dropped.*ifOpen is 'ignore'/ : /dropped.*a run with other data/;
    await assert.rejects(runs.result(key, { id: 'b' }), reason);
    if (kind === 'job') assert.is(await runs.result(key), 1);
    else await assert.rejects(runs.result(key), /dead letter/);
    assert.is(await runs.result(key, { id: 'a' }), 1);
    await runs.start(2, { key, id: 'b' });
    await assert.rejects(runs.result(key, { id: 'b' }), reason);
    assert.equal(calls, [1]);
  });
}

for (const [kind, define] of Object.entries({ job, workflow: restarting }))
  t(`each start of a ${kind} keeps its own result after a later one has replaced it`, async () => {
    await open(define());
    for (const id of ['a', 'b', 'a']) await runs.start(id, { key, id });
    assert.not.match(logged(), REUSED);
    await runs.start('other', { key, id: 'a' });
    assert.match(logged(), REUSED);
    assert.equal([await runs.result(key, { id: 'a' }), await runs.result(key, { id: 'b' })], ['a', 'b']);
    assert.equal(calls, ['a', 'b']);
  });

t('a repeat brings no old data back into a job that has waited for longer than its keepMs', async () => {
  await open(job({ keepMs: MINUTE }));
  await runs.start('old', { key, id: 'a', delayMs: 10 * MINUTE });
  await runs.start('new', { key, id: 'b' });
  await topology.advance(5 * MINUTE);
  await runs.start('old', { key, id: 'a' });
  assert.is(await runs.result(key, { id: 'a' }), 'new');
});

t('an event counts once: before the start, after a restart, from publish, and after an unknown outcome', async () => {
  await open(ledger());
  for (const _ of [1, 2]) await runs.send(key, 'paid', 1, { id: 'a' });
  await runs.start(null, { key, id: 'a' });
  await restart();
  await topology.publish('work', { type: 'paid', partitionkey: key, id: 'a', data: 1 });
  assert.not.match(logged(), REUSED);
  await runs.send(key, 'paid', 'other', { id: 'a' });
  assert.match(logged(), REUSED);
  const recover = loseResponses(Object.assign(new Error('lost'), { applied: 'unknown' }));
  const error = await runs.send(key, 'paid', 2).catch((thrown) => thrown);
  recover();
  await runs.send(error.key, 'paid', 2, { id: error.id });
  assert.equal(calls, [1, 2]);
});

t('an event with another key, type or source is no repeat, and nor is one without an id', async () => {
  await open(ledger());
  for (const one of [key, 'other']) await runs.start(null, { key: one });
  await runs.send(key, 'noted', 0, { id: 'a' });
  await runs.send(key, 'paid', 1, { id: 'a' });
  await runs.send('other', 'paid', 2, { id: 'a' });
  await topology.publish('work', { type: 'paid', partitionkey: key, id: 'a', source: '/bank', data: 3 });
  for (const _ of [1, 2]) {
    await restart();
    await runs.send(key, 'paid', 4);
  }
  assert.equal(calls, [1, 2, 3, 4, 4]);
});

const paid = (data: unknown) => ({ type: 'paid', partitionkey: key, id: 'a', data });
const splitTo = (topic: string) => (event: CloudEvent) => ({
  events: [event.data].flat().map((data) => ({ topic, event: { ...event, type: 'paid', data } })),
});

/** Each of these pipelines reads the topic of its name, and leads to a ledger. */
async function openWithSenders(): Promise<void> {
  const pipelines = Object.entries({
    split: { handler: splitTo('work') },
    twice: { handler: splitTo('split') },
    filtered: { operators: [{ use: 'tee', options: { to: ['audit'] } }], handler: splitTo('work') },
    forward: { handler: { use: 'forward', options: { topic: 'work' } } },
    audit: { handler: () => {} },
    operators: { operators: [{ use: 'tee', options: { to: ['work'] } }], handler: () => {} },
  }).map(([name, steps]) => ({ name, topic: name, ...steps }));
  calls = [];
  topology = await testTopology({ handlers: [ledger()], pipelines });
  await runsOf(topology, ledger()).start(null, { key });
}

const record = plainRecord({ key, value: '[1,2,1]' });
for (const [what, topic, events] of [
  ['a split', 'split', paid([1, 2, 1])],
  ['a split after operators', 'filtered', paid([1, 2, 1])],
  ['a split of a split', 'twice', paid([[1, 2], [1]])],
] as const)
  t(`a run takes each event of ${what}, and none of its repeat`, async () => {
    await openWithSenders();
    for (const _ of [1, 2]) await topology.publish(topic, events);
    assert.equal(calls, [1, 2, 1]);
    assert.not.match(logged(), REUSED);
  });

for (const topic of ['work', 'split', 'forward', 'operators'])
  t(`a run takes each part of one publish to ${topic}, and no copy of a part`, async () => {
    await openWithSenders();
    for (const _ of [1, 2]) await topology.publish(topic, [1, 1, 2, 1, 2, 3].map(paid));
    assert.equal(calls, [1, 2, 3]);
    assert.not.match(logged(), REUSED);
  });

t('a copy in one publish may differ in its time and the order of its fields, but in no other attribute', async () => {
  await openWithSenders();
  const { data, ...attributes } = paid(1);
  await topology.publish('work', [paid(1), { data, time: '2030-01-01T00:00:00Z', ...attributes }]);
  assert.equal(calls, [1]);
  await topology.publish(
    'work',
    ['tea', 'jam'].map((subject) => ({ ...paid(2), id: 'b', subject })),
  );
  assert.equal(calls, [1, 2, 2]);
});

t('a run takes each part of a plain Kafka record, whose parts stay plain in other topics', async () => {
  await openWithSenders();
  await topology.publish('split', record);
  assert.equal(calls, [1, 2, 1]);
  await topology.publish('twice', record);
  assert.not(topology.events('split').some(({ event }) => 'eventpart' in event || 'emittedby' in event));
});

t("a handler's event with a known id is a repeat only if its data is known too", async () => {
  await openWithSenders();
  await topology.publish('work', paid(1));
  for (const data of [1, 2, 3, 2]) await topology.publish('split', paid(data));
  assert.equal(calls, [1, 2, 3]);
});

t('a repeat stays a repeat if operators pass it on in one batch with its original', async () => {
  await openWithSenders();
  await topology.pause('operators');
  for (const _ of [1, 2]) await topology.publish('operators', paid(1));
  await topology.resume('operators');
  assert.equal(calls, [1]);
});

t('a key remembers its last 100 events, and no more', async () => {
  await open(ledger());
  await runs.start(null, { key });
  const note = (n: number) => ({ type: 'noted', partitionkey: key, id: `n${n}`, data: n });
  await topology.publish(
    'work',
    Array.from({ length: 130 }, (_, n) => note(n)),
  );
  await restart();
  await topology.publish('work', [30, 129, 29, 31].map(note));
  assert.equal(
    (await runs.get(key))?.early.slice(130).map(({ event }) => event.data),
    [29],
  );
  assert.is((await collect(topology.entries('work', key, { prefix: 'id/' }))).length, 100);
});

t("repeats of the events of an ended run don't reach the key's next run", async () => {
  await open(ledger({ restart: true, cancelOn: 'quit' }));
  const sendAll = async (): Promise<void> => {
    await runs.send(key, 'paid', 1, { id: 'in time' });
    await runs.send(key, 'quit', null, { id: 'quit' });
    await runs.send(key, 'paid', 2, { id: 'late' });
  };
  await runs.start(null, { key });
  await sendAll();
  await runs.start(null, { key });
  await topology.pause('work');
  await sendAll();
  assert.is((await runs.get(key))?.undoing, undefined);
  await topology.resume('work');
  await runs.send(key, 'paid', 3);
  assert.equal(calls, [1, 3]);
});

t('an event that has become a dead letter counts once it is redriven, and then not again', async () => {
  await open(ledger());
  await topology.publish(
    'work',
    Array.from({ length: 100 }, () => ({ type: 'noted', partitionkey: key })),
  );
  await runs.send(key, 'paid', 1, { id: 'a' });
  assert.is(topology.deadLetters().length, 1);
  await runs.start(null, { key });
  await topology.redrive('work');
  await topology.advance(0);
  assert.equal(calls, [1]);
  await runs.send(key, 'paid', 1, { id: 'a' });
  assert.equal(calls, [1]);
});

t("a topology's seed decides the ids that a handle makes", async () => {
  const ids = [];
  for (const _ of [1, 2]) {
    await open(job());
    await runs.start(1, { key });
    ids.push((await runs.get(key))?.id);
    await topology.close();
  }
  assert.is(ids[0], ids[1] ?? 'none');
});

t('an invalid id is refused, and nothing is stored', async () => {
  await open(ledger());
  for (const id of ['', 17, null, 'x'.repeat(501)] as string[]) {
    await assert.rejects(runs.start(null, { id }), /start needs .* id/);
    await assert.rejects(runs.send(key, 'paid', 1, { id }), /send needs .* id/);
    await assert.rejects(runs.result(key, { id }), /result needs .* id/);
  }
  await assert.rejects(runs.send(key, 'paid', 1, 'a' as never), /needs an object/);
  assert.equal(topology.events('work'), []);
});

for (const handled of [0, 1, 2]) {
  t(`a repeat does not lead result back behind a later start, with ${handled} starts handled`, async () => {
    const run = ({ data }: CloudEvent) => topology.clock.wait(MINUTE, new AbortController().signal).then(() => data);
    await open(defineJob({ name: 'mail', timeoutMs: 5 * MINUTE, run }));
    for (const [at, id] of ['a', 'b', 'a'].entries()) {
      if (at === handled) await topology.pause('mail');
      await runs.start(id, { key, id, ifOpen: 'update' });
    }
    const result = runs.result(key);
    await topology.advance(1);
    await topology.resume('mail');
    await topology.advance(3 * MINUTE);
    assert.is(await result, 'b');
  });
}

t.run();
