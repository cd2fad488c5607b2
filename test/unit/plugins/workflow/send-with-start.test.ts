/** `send` with `start` (E343), and the events of a child whose key is used again (E342). */

import { NonRetryableError, type StandardSchema } from '../../../../core/hooks/index.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import type { ProvidedContext } from '../../../../plugins/workflow/context.ts';
import { defineJob, defineWorkflow, runsOf, type WorkflowRun } from '../../../../plugins/workflow/index.ts';
import { type TestTopology, testTopology } from '../../../../runtime/app/testing.ts';
import { Prng } from '../../../simulation/prng.ts';
import { assert, suite } from '../../../support/suite.ts';
import { unchecked } from '../../../support/unchecked.ts';

const t = suite('plugins/workflow, send with start');
type Context = ProvidedContext<undefined, string>;
type Code = (data: string, context: Context) => Promise<unknown>;

const STEP_MS = 1000;
let topology: TestTopology;
let code: Code;
let parentCode: (context: ProvidedContext) => Promise<unknown>;
/** Each event that a run has read, after the data of that run's start. */
let reads: string[];
/** Assigning it is a deploy. */
let refused: string;
t.after.each(() => topology.close());

const TEXT: StandardSchema<string, string> = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => (value === refused ? { issues: [{ message: 'refused' }] } : { value: String(value) }),
  },
};
const digestOf = (settings: { version?: number; restart?: boolean }) =>
  defineWorkflow({ name: 'digest', ...settings, input: TEXT, run: ({ data }, context) => code(data, context) });
const digest = digestOf({ version: 1, restart: true });
const parent = defineWorkflow({ name: 'parent', version: 1, run: (_, context) => parentCode(context) });

const digests = () => runsOf(topology, digest);
const slow = () => topology.clock.wait(STEP_MS, new AbortController().signal);
const send = (id: string, data = id, key = 'ada') => digests().send(key, 'comment', id, { id, start: { data } });
const rest = () => topology.advance(100 * STEP_MS);
const log = () => topology.lines.join('\n');
const deadIds = () => topology.deadLetters('digest').map(({ event }) => propertiesOf(event).data);
const lastCause = () => String(topology.deadLetters('digest').at(-1)?.cause.message);

async function sendEach(ids: Iterable<string>): Promise<void> {
  for (const id of ids) await send(id);
}

async function read(data: string, { waitFor, step }: Context): Promise<unknown> {
  const comment = await waitFor('comment', { timeoutMs: STEP_MS, schema: TEXT });
  if (comment) await step('note', () => reads.push(`${data}:${comment.data}`));
  return comment?.data;
}

/** Reads one event, and mails it. Its data says how it ends. */
const mailOne: Code = async (data, context) => {
  await read(data, context);
  const mail = context.step('mail', slow, { undo: slow });
  await (data === 'early' ? context.sleep('a moment', 1) : mail);
  if (data === 'fail') throw new NonRetryableError('declined');
  return data === 'round' ? context.continueAsNew('again') : data;
};

const mailAll: Code = async (data, context) => {
  while (await read(data, context));
  await context.step('mail', slow);
};

async function open(run: Code, definition = digest, more: (typeof digest)[] = []): Promise<void> {
  [reads, code, refused] = [[], run, 'bad'];
  topology = await testTopology({ propagator: 'log', handlers: [definition, parent, ...more] });
}

t('a wait takes an event that arrived before the clock was set back', async () => {
  await open(mailOne);
  await sendEach('ab');
  topology.clock.set(topology.clock.now() - 60 * STEP_MS);
  await rest();
  assert.equal([reads, deadIds()], [['a:a', 'b:b'], []]);
});

t('one stored event starts a run, an open run gets the next, and an ended one is replaced', async () => {
  await open(mailAll);
  await sendEach('ab');
  await rest();
  await sendEach('c');
  await rest();
  assert.equal([reads, topology.events('digest').length], [['a:a', 'a:b', 'c:c'], 3]);
});

t('what a return leaves unread passes on in order, counts once, and plain events become dead letters', async () => {
  await open(mailAll);
  await send('a');
  await topology.advance(1.5 * STEP_MS);
  for (const id of 'bc') {
    await digests().send('ada', 'comment', `plain ${id}`);
    await sendEach([id, id]);
  }
  await rest();
  await sendEach('abc');
  await rest();
  assert.equal(
    [reads, deadIds()],
    [
      ['a:a', 'b:b', 'b:c'],
      ['plain b', 'plain c'],
    ],
  );
});

t('a backlog passes through runs that never wait', async () => {
  await open(async (data, { waitFor, step, emit }) => {
    emit('read', 'parent', { type: 'read', partitionkey: data, data: (await waitFor('comment')).data });
    if (data === 'a') await step('mail', slow);
  });
  await sendEach('abcde');
  await rest();
  const emitted = topology.events('parent').map(({ event }) => `${event.partitionkey}${event.data}`);
  assert.equal(emitted, ['aa', 'bb', 'cc', 'dd', 'ee']);
});

t('a failure makes dead letters: their repeats change nothing, and a redrive counts', async () => {
  await open(mailOne);
  await send('a', 'fail');
  await sendEach('bc');
  await rest();
  await sendEach('bc');
  await rest();
  assert.equal([reads, deadIds()], [['fail:a'], ['b', 'c']]);
  assert.match(lastCause(), 'event "comment" is unread: its run has failed');
  await topology.redrive('digest');
  await rest();
  assert.equal([reads, deadIds()], [['fail:a', 'b:b', 'c:c'], []]);
});

t('a cancel covers more earlier events than fit into a commit, and no later one', async () => {
  await open(mailOne);
  const ids = Array.from({ length: 60 }, (_, at) => `e${at}`);
  await send('a', 'round');
  await sendEach(ids);
  await digests().cancel('ada');
  await send('between');
  await digests().cancel('ada');
  await send('later');
  assert.is(await digests().result('ada'), 'later');
  assert.equal(
    [reads, deadIds()],
    [
      ['round:a', 'later:later'],
      [...ids, 'between'],
    ],
  );
});

for (const [what, joins, firstRead] of [
  ['the oldest event begins the next run', false, 'b:b'],
  ['a start that has joined the next run keeps its data', true, 'c:b'],
] as const)
  t(`after a cancel that comes too late, each event is read, and ${what}`, async () => {
    await open(mailOne);
    await sendEach('ab');
    await digests().cancel('ada');
    await sendEach('cd');
    if (joins) await digests().start('c', { key: 'ada' });
    const result = digests().result('ada');
    await rest();
    await sendEach('bcd');
    await rest();
    assert.match(log(), 'its cancel is ignored');
    assert.equal([reads, deadIds(), await result], [['a:a', firstRead, 'c:c', 'd:d'], [], firstRead[0]]);
  });

t('an event that its own run leaves unread is one dead letter, and begins no second run', async () => {
  await open(async (data) => data);
  await sendEach('aa');
  await rest();
  assert.equal(deadIds(), ['a']);
  assert.match(lastCause(), 'the run that it began has returned without reading it');
  code = mailOne;
  await topology.redrive('digest');
  await rest();
  assert.equal(reads, ['a:a']);
});

t('without restart, late events are dead letters, and a repeat is not', async () => {
  await open(mailOne, digestOf({ version: 1 }));
  await sendEach('ab');
  await rest();
  await sendEach('ac');
  assert.equal([reads, deadIds(), await digests().result('ada')], [['a:a'], ['b', 'c'], 'a']);
  assert.match(lastCause(), /can begin no run.*restart: true/);
});

t('what a stricter schema refuses is a dead letter, and the next event begins the run', async () => {
  await open(mailAll);
  await send('a');
  await topology.advance(1.5 * STEP_MS);
  await send('b', 'old');
  await sendEach(['c', 'old', 'd']);
  refused = 'old';
  await rest();
  assert.equal(
    [reads, deadIds()],
    [
      ['a:a', 'c:c', 'c:d'],
      ['b', 'old'],
    ],
  );
});

t('a start that the worker refuses shows as failed', async () => {
  await open(mailOne);
  await topology.pause('digest');
  await send('a');
  refused = 'a';
  await topology.resume('digest');
  await assert.rejects(digests().result('ada'), /latest start is a dead letter/);
  const damaged = { type: 'comment', partitionkey: 'bob', data: 'b', workflowstart: 'start', workflowinput: '{' };
  await topology.publish('digest', damaged);
  assert.equal(deadIds(), ['a', 'b']);
});

t('a run that a repair has ended passes its events on', async () => {
  await open(mailOne);
  await sendEach('ab');
  const run = await topology.stateOf<WorkflowRun>('digest', 'ada');
  await topology.setState('digest', 'ada', { state: { ...run, status: 'done', steps: [] } });
  await rest();
  assert.equal(reads, ['a:a', 'b:b']);
});

t('get and result reflect it before it is handled, and get ignores a repeat', async () => {
  await open(mailOne);
  await send('a');
  await rest();
  await topology.pause('digest');
  await send('a');
  assert.is((await digests().get('ada'))?.status, 'done');
  await sendEach('bc');
  const { status, event } = (await digests().get('ada')) ?? {};
  assert.equal([status, event?.type, event?.data], ['running', 'start', 'b']);
  await assert.rejects(digests().result('ada', { timeoutMs: 10 }), /has not ended/);
  const result = digests().result('ada');
  await topology.resume('digest');
  assert.is(await result, 'b');
  await rest();
  await topology.pause('digest');
  await send('d');
  const previewed = await digests().get('ada');
  await topology.resume('digest');
  assert.is((await digests().get('ada'))?.id, previewed?.id);
});

t('the run has the delay and the priority of its start, and its wait gets a plain event', async () => {
  await open(async (_, { waitFor }) => Object.keys(await waitFor('comment')).filter((name) => /workflow/.test(name)));
  await digests().send('ada', 'comment', 'a', { start: { data: 'a', delayMs: STEP_MS, priority: 1 } });
  const run = await digests().get('ada');
  assert.equal([run?.phase, run?.event?.priority, await digests().result('ada')], ['delayed', 1, []]);
});

t('calls that are not awaited keep their order, and their data', async () => {
  await open(mailAll);
  const data = ['b'];
  const calls = [send('a'), digests().send('ada', 'comment', data), send('c')];
  data.pop();
  await Promise.all(calls);
  await rest();
  assert.equal(reads, ['a:a', 'a:b', 'a:c']);
});

t('a start does not overtake a send with start that is not awaited', async () => {
  await open(mailAll);
  await Promise.all([send('a'), digests().start('later', { key: 'ada' })]);
  await rest();
  assert.equal(reads, ['a:a']);
});

t('it starts no workflow of its topic that has another startOn', async () => {
  const other = defineWorkflow({ name: 'other', topic: 'digest', startOn: 'go', version: 1, run: async () => {} });
  await open(mailOne, digest, [unchecked(other)]);
  await send('a');
  assert.equal([reads, await runsOf(topology, other).get('ada')], [['a:a'], undefined]);
});

t('a mistake stores nothing', async () => {
  await open(mailOne);
  const mistakes: [unknown, RegExp][] = [
    [true, /needs an object for start/],
    [{ data: 'bad' }, /data: refused/],
    [{ data: 'a', key: 'bob' }, /has no option "key"/],
    [{ data: 'a', priority: 9 }, /priority from 1/],
    [{ data: 'a', delayMs: 'soon' }, /number for delayMs/],
    [{ data: Promise.resolve() }, /has a promise/],
    [{ data: 'x'.repeat(5e6) }, /data of up to/],
  ];
  for (const [start, says] of mistakes)
    await assert.rejects(digests().send('ada', 'comment', 'a', unchecked({ start })), says);
  const options = { start: { data: 'a' } };
  await assert.rejects(digests().send('ada', 'start', 'a', options), /is startOn or cancelOn/);
  const job = defineJob({ name: 'digest', run: () => {} });
  await assert.rejects(runsOf(topology, job).send('ada', 'comment', 'a', options), /needs a workflow/);
  assert.equal(topology.events('digest'), []);
});

interface Sent {
  readonly id: string;
  readonly data: string;
  readonly atMs: number;
}

/** What the runs of `mailOne` do with these events. */
function modelOf(sent: readonly Sent[]) {
  const expected = { reads: [] as string[], dead: [] as string[] };
  const left = [...sent];
  const takeBefore = (ms: number) => (left[0] !== undefined && left[0].atMs < ms ? left.shift() : undefined);
  let freeMs = 0;
  for (let first = left.shift(); first !== undefined; first = left.shift()) {
    expected.reads.push(`${first.data}:${first.id}`);
    freeMs = Math.max(freeMs, first.atMs) + STEP_MS;
    if (first.data === 'fail') {
      for (let one = takeBefore(freeMs); one !== undefined; one = takeBefore(freeMs)) expected.dead.push(one.id);
      freeMs += STEP_MS;
    } else if (first.data === 'round') {
      const second = takeBefore(freeMs + STEP_MS);
      if (second !== undefined) expected.reads.push(`again:${second.id}`);
      freeMs = Math.max(freeMs, second?.atMs ?? freeMs + STEP_MS) + STEP_MS;
    }
  }
  return expected;
}

t('random events and repeats meet each kind of end as the model says', async () => {
  await open(mailOne);
  for (let seed = 1; seed <= Number(process.env.SEEDS ?? 8); seed += 1) {
    const chance = new Prng(seed);
    const [key, deadBefore] = [`key-${seed}`, deadIds().length];
    const sent: Sent[] = [];
    reads = [];
    for (const id of 'abcdefgh') {
      const one = { id, data: chance.pick(['done', 'early', 'fail', 'round']), atMs: topology.clock.now() };
      sent.push(one);
      for (const each of [one, chance.pick(sent)]) await send(each.id, each.data, key);
      // No event comes at the very moment at which a step ends.
      await topology.advance((chance.below(6) * STEP_MS) / 2 + 30);
    }
    await rest();
    assert.equal({ reads, dead: deadIds().slice(deadBefore) }, modelOf(sent), `seed ${seed}`);
  }
});

const commentOf = (data: string, partitionkey = 'ada') => ({ type: 'comment', partitionkey, data });

t("a child whose key is used again gets its parent's next emit, and not the one before it", async () => {
  await open(mailAll);
  parentCode = async ({ child, emit }) => {
    for (const key of ['ada', 'bob']) await child(`first ${key}`, digest, 'first', { key });
    const children = ['ada', 'bob'].map((key) => {
      emit(`before ${key}`, 'digest', commentOf('before', key));
      return child(`second ${key}`, digest, key, { key });
    });
    for (const key of ['bob', 'ada']) emit(`after ${key}`, 'digest', commentOf('after', key));
    await Promise.all(children);
  };
  await runsOf(topology, parent).start(null, { key: 'p' });
  await runsOf(topology, parent).result('p');
  assert.equal(reads.sort(), ['ada:after', 'bob:after']);
});

t('a child that has to wait for its key gets the later events that the other run has not read', async () => {
  await open((data, context) => (data === 'other' ? context.sleep('busy', 4 * STEP_MS) : mailAll(data, context)));
  parentCode = async ({ child, emit }) => {
    const mailing = child('mail', digest, 'child', { key: 'ada' });
    emit('comment', 'digest', commentOf('emitted'));
    await mailing;
  };
  await digests().start('other', { key: 'ada' });
  await digests().send('ada', 'comment', 'before');
  await runsOf(topology, parent).start(null, { key: 'p' });
  await topology.advance(5 * STEP_MS);
  assert.is((await digests().get('ada'))?.status, 'done');
  await digests().send('ada', 'comment', 'between');
  await rest();
  assert.equal(reads, ['child:emitted', 'child:between']);
});

for (const [fate, cause] of Object.entries({ taken: /another run has taken its key/, expired: /within keepMs/ }))
  t(`the events that are kept for a waiting child become dead letters if its key is ${fate}`, async () => {
    await open((data, context) => (data === 'other' ? context.sleep('busy', 4 * STEP_MS) : mailAll(data, context)));
    parentCode = ({ child }) => child('mail', digest, 'child', { key: 'ada' });
    await digests().start('other', { key: 'ada' });
    await runsOf(topology, parent).start(null, { key: 'p' });
    await topology.advance(STEP_MS / 2);
    await topology.pause('parent');
    // More than two commits can hold.
    const kept = Array.from({ length: 120 }, (_, n) => `kept ${n}`);
    for (const data of kept) await digests().send('ada', 'comment', data);
    await rest();
    assert.equal(deadIds(), []);
    if (fate === 'taken') await send('own', 'third');
    await topology.advance(8 * 86_400_000);
    assert.equal([deadIds(), reads], [kept, fate === 'taken' ? ['third:own'] : []]);
    assert.match(lastCause(), cause);
    assert.is(await digests().get('ada'), undefined);
  });

t.run();
