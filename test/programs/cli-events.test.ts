/** `threadkeeper events` as somebody types it beside a running process: topics, events, groups, and whether pipelines flow. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import kafkajs from 'kafkajs';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import {
  type Ended,
  runThreadkeeper,
  startThreadkeeper,
  ThreadkeeperProcess,
} from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const { Kafka, Partitioners, logLevel } = kafkajs;
const typed = suite('programs/cli events');

const directory = makeTemporaryDirectory('cli-events');
let running: ThreadkeeperProcess;
let kafkaPort: number | undefined;

typed.before(async () => {
  const file = join(directory.path, 'events.json');
  const handler = { use: testPlugin('faulty-handler'), threads: 0, retry: { attempts: 1 } };
  const log = { use: 'log', options: { partitions: 3 } };
  const pipelines = [
    { name: 'billing', topic: 'orders', propagator: log, handler },
    { name: 'notes', topic: 'notes', propagator: { use: 'memory' }, handler },
    { name: 'kept', topic: 'kept', propagator: log },
    { name: 'strict', topic: 'strict', propagator: 'memory', handler: { ...handler, onPoison: 'park' } },
  ];
  [kafkaPort] = await findFreePorts(1);
  writeFileSync(
    file,
    JSON.stringify({ ensemble: { inMemory: true, clientPort: 0, replicas: 1, kafkaPort }, pipelines }),
  );
  running = await startThreadkeeper([file]);
});

typed.after(async () => {
  await running.kill9();
  directory.remove();
});

function portFlag(): readonly string[] {
  return ['--client-port', String(running.clientPorts[0])];
}

async function events(words: readonly string[], input?: string): Promise<Ended> {
  const typed = ['events', ...words, ...portFlag()];
  return await (input === undefined ? typeCommand(typed) : runThreadkeeper(typed, { input }));
}

/** What a command prints that has nothing to complain about. */
async function printed(words: readonly string[], input?: string): Promise<string> {
  const { exitCode, stdout, stderr } = await events(words, input);
  assert.equal([exitCode, stderr], [0, '']);
  return stdout;
}

interface TailLine {
  readonly topic: string;
  readonly partition: number | null;
  readonly offset: number | null;
  readonly key: string | null;
  readonly event: { readonly id: string; readonly type: string; readonly data: unknown };
}

async function tailed(words: readonly string[]): Promise<readonly TailLine[]> {
  const text = await printed(['tail', ...words, '--json']);
  return text === ''
    ? []
    : text
        .trimEnd()
        .split('\n')
        .map((line): TailLine => JSON.parse(line));
}

async function dataIn(topic: string): Promise<readonly unknown[]> {
  return (await tailed([topic, '--from', 'start'])).map(({ event }) => event.data);
}

typed('what is produced from arguments is in the topic, with its key and type, and can be looked at', async () => {
  const said = await printed(['produce', 'kept', '--key', 'k1', '--type', 'order', '{"total":12}', '7', '"text"']);
  assert.is(said, 'produced 3 events to kept\n');
  const lines = await tailed(['kept', '--from', 'start']);
  assert.equal(
    lines.map(({ key, event }) => [key, event.type, event.data]),
    [
      ['k1', 'order', { total: 12 }],
      ['k1', 'order', 7],
      ['k1', 'order', 'text'],
    ],
  );
  const places = lines.map(({ topic, partition, offset }) => `${topic} ${partition} ${offset}`);
  assert.equal(new Set(places).size, 3);
  assert.match(await printed(['tail', 'kept', '-n', '1']), /^\d:2 {2}\S+ {2}order {2}k1 {2}"text"\n$/);
});

typed(
  'lines of the standard input are data, CloudEvents, or what tail printed; their own keys and types stay',
  async () => {
    const cloudEvent = { specversion: '1.0', id: 'own', type: 'paid', source: '/bank', partitionkey: 'k9', data: 1 };
    const input = `{"n":1}\n\n${JSON.stringify(cloudEvent)}\n${JSON.stringify({ partition: 5, offset: 6, event: cloudEvent })}\n`;
    const said = await printed(['produce', 'kept', '--key', 'k2', '--json'], input);
    assert.equal(JSON.parse(said), { topic: 'kept', produced: 3 });
    const seen = (await tailed(['kept', '-n', '3'])).map(({ key, event }) => [key, event.type, event.data]);
    const paid = ['k9', 'paid', 1];
    assert.equal([...seen].sort(), [['k2', 'event', { n: 1 }], paid, paid].sort());
  },
);

typed('a line that is no JSON is named; what stood in front of it is in the topic, and nothing behind it', async () => {
  const before = (await dataIn('kept')).length;
  const { exitCode, stderr, stdout } = await events(['produce', 'kept'], '"first"\nnonsense\n"third"\n');
  assert.equal([exitCode, stdout], [2, '']);
  assert.match(
    stderr,
    /^threadkeeper: line 2 is not valid JSON: .*use --text for plain text\); 1 events were published before\n$/,
  );
  const all = await dataIn('kept');
  assert.equal([all.length, all.filter((data) => data === 'third').length], [before + 1, 0]);
  assert.is(await printed(['produce', 'kept', '--text'], 'nonsense\n'), 'produced 1 event to kept\n');
  assert.ok((await dataIn('kept')).includes('nonsense'));
});

typed('invalid events are refused with the reason, and none of their batch is published', async () => {
  const bad = JSON.stringify({ specversion: '1.0', type: 'x', time: 'yesterday' });
  const { exitCode, stderr } = await events(['produce', 'kept', '1', bad]);
  assert.is(exitCode, 1);
  assert.match(stderr, /time: expected an RFC 3339 time, found "yesterday"; no events were published/);
});

typed('following shows new events, and ends after the requested number', async () => {
  const following = new ThreadkeeperProcess(
    ['events', 'tail', 'kept', '--from', 'end', '--follow', '-n', '2', '--json', ...portFlag()],
    {},
  );
  // It began somewhere behind what there is: the first one that it shows is told apart by its number.
  let produced = 0;
  await eventually(async () => {
    produced += 1;
    await printed(['produce', 'kept', `{"followed":${produced}}`]);
    return following.stdout !== '';
  });
  await printed(['produce', 'kept', '{"followed":"last"}']);
  assert.is(await following.ended, 0);
  assert.is(following.stdout.trimEnd().split('\n').length, 2);
});

typed('a topic in memory can only be followed, and says so', async () => {
  const past = await events(['tail', 'notes']);
  assert.is(past.exitCode, 1);
  assert.match(past.stderr, /topic notes is not in the event log, which keeps past events: use --follow/);
  const following = new ThreadkeeperProcess(['events', 'tail', 'notes', '--follow', '--json', ...portFlag()], {});
  await eventually(async () => {
    await printed(['produce', 'notes', '{"do":"ok"}']);
    return following.stdout.includes('"do":"ok"');
  });
  const [first = ''] = following.stdout.split('\n');
  const line: TailLine = JSON.parse(first);
  assert.equal([line.topic, line.partition, line.offset], ['notes', null, null]);
  await following.signal('SIGINT');
});

typed('topics, groups, offsets and lag tell the same, as tables and as JSON', async () => {
  await printed(['produce', 'orders', '--key', 'k1', '{"do":"ok"}', '{"do":"ok"}']);
  interface Lag {
    readonly group: string;
    readonly isPipeline: boolean;
    readonly lag: number | null;
  }
  await eventually(async () => {
    const lags: readonly Lag[] = JSON.parse(await printed(['lag', '--json']));
    return lags.find(({ group }) => group === 'billing')?.lag === 0;
  });
  const topics = await printed(['topics']);
  assert.match(topics, /^topic +kept +partitions +events +owners/);
  assert.match(topics, /^orders +log +3 +2 +1,1,1 +2$/m);
  assert.match(topics, /^notes +not in the log/m);
  assert.match(await printed(['groups', 'orders']), /^billing +1 +\d+ +0$/m);
  assert.match(await printed(['lag']), /^billing +pipeline +orders +1 +0$/m);
  const offsets = await printed(['offsets', 'billing', 'orders']);
  const rows = offsets.trimEnd().split('\n').slice(1);
  assert.is(
    rows.map((row) => Number(row.trim().split(/ +/)[1])).reduce((sum, offset) => sum + offset),
    2,
  );
});

typed('a group is moved to a place, and its pipeline goes on from there', async () => {
  const pipeline = ['billing', 'orders'];
  await printed(['produce', 'orders', '{"do":"ok"}']);
  await printed(['pause', 'billing']);
  interface Group {
    readonly lag: number;
    readonly partitions: readonly { readonly offset: number }[];
  }
  const moved: Group = JSON.parse(await printed(['seek', ...pipeline, '--to', 'start', '--json']));
  assert.equal(
    moved.partitions.map(({ offset }) => offset),
    [0, 0, 0],
  );
  assert.ok(moved.lag >= 3);
  await printed(['resume', 'billing']);
  await eventually(async () => {
    const now: Group = JSON.parse(await printed(['offsets', ...pipeline, '--json']));
    return now.lag === 0;
  });
  assert.match(
    await printed(['seek', 'newcomer', 'orders', '--to', '1', '--partition', '0']),
    /^partition +offset +lag\n/,
  );
  assert.match(await printed(['groups', 'orders']), /^newcomer +0 /m);
});

typed('a pipeline is paused, resumed and drained by name', async () => {
  assert.is(await printed(['pause', 'billing']), 'billing is paused\n');
  await printed(['produce', 'orders', '{"do":"ok"}']);
  const lags = await printed(['lag', '--json']);
  assert.match(lags, /"group": "billing",[^}]*"lag": 1\b/);
  assert.is(await printed(['drain', 'billing', '--within', '30000']), 'billing is drained\n');
  assert.match(await printed(['resume', 'billing', '--json']), /"state": "running"/);
  assert.match(await printed(['lag', '--json']), /"group": "billing",[^}]*"lag": 0\b/);
});

typed('what waits behind poison events is listed, and let go on as somebody decides', async () => {
  for (const key of ['a', 'b']) await printed(['produce', 'strict', '--key', key, '{"do":"never"}', '{"do":"ok"}']);
  await printed(['produce', 'strict', '{"do":"never"}']);
  await eventually(async () => (await printed(['parked', 'strict'])).split('\n').length === 5);
  const [, first, , third] = (await printed(['parked', 'strict'])).split('\n');
  assert.match(first ?? '', /^strict\/0:0 +a +its key +2 +1 +plugin faulty .*told never/);
  assert.match(third ?? '', /^strict\/0:4 +- +itself +1 /);
  assert.is(await printed(['release', 'strict', '--key', 'a', '--by', 'skip']), 'released 1 poison events of strict\n');
  await printed(['release', 'strict', '--key', '', '--by', 'dead-letter']);
  const left = JSON.parse(await printed(['parked', 'strict', '--json']));
  assert.equal([left.length, left[0].key, left[0].letter.event.data], [1, 'b', { do: 'never' }]);
  assert.match(await printed(['dlq', 'list', 'strict']), /^1 of 1 dead letters in memory match/m);
  assert.is(await printed(['release', 'strict', '--key', 'nobody', '--json']), '{"pipeline":"strict","released":0}\n');
});

typed('unknown names are refused with a list of the known ones', async () => {
  for (const [words, problem] of [
    [['pause', 'biling'], /there is no pipeline biling \(pipelines: billing, notes, kept, strict\)/],
    [['tail', 'nothing'], /there is no topic nothing \(events topics lists them\)/],
    [['tail', 'a/b', '--from', 'start'], /there is no topic a\/b/],
    [['tail', 'kept', '--partition', '3'], /topic kept has the partitions 0 to 2, not 3/],
    [['produce', 'nothing', '1'], /there is no topic nothing.*; no events were published/],
    [['offsets', 'nobody', 'orders'], /topic orders has no group nobody \(groups: billing/],
    [['groups', 'notes'], /topic notes is not in the event log/],
    // Times, not offsets that would skip all that is left.
    [['seek', 'billing', 'orders', '--to', '1714557600'], /beyond the end of orders .* write 2024-05-01T10:00:00.000Z/],
    [['tail', 'orders', '--from', '20240501'], /beyond the end of orders .* write 2024-05-01T00:00:00.000Z/],
  ] as const) {
    const { exitCode, stdout, stderr } = await events(words);
    assert.equal([exitCode, stdout], [1, ''], words.join(' '));
    assert.match(stderr, problem);
  }
});

typed('mistakes in usage end with 2 and say what was expected; without a running process it is 3', async () => {
  for (const [words, problem] of [
    [['tail', 'kept', '--from', 'yesterday'], /expected start, end, an offset, a time/],
    [['seek', 'billing', 'orders'], /required option '--to/],
    [['drain', 'billing', '--within', '0'], /from 1 to 86400000/],
    [['release', 'billing', '--by', 'magic'], /Allowed choices are retry, skip, dead-letter/],
    [['frobnicate'], /unknown command 'frobnicate'/],
  ] as const) {
    const { exitCode, stderr } = await typeCommand(['events', ...words]);
    assert.is(exitCode, 2, words.join(' '));
    assert.match(stderr, problem);
  }
  const { exitCode, stderr } = await runThreadkeeper(['events', 'topics', '--client-port', '1']);
  assert.is(exitCode, 3);
  assert.match(stderr, /you have no threadkeeper running with client port 1/);
});

typed('help shows examples', async () => {
  for (const words of [['tail'], ['produce'], ['seek'], ['dlq', 'redrive']]) {
    const { exitCode, stdout } = await typeCommand(['events', ...words, '--help']);
    assert.is(exitCode, 0);
    assert.match(stdout, /\nExamples:\n {2}threadkeeper events /);
  }
});

typed('what somebody put into an event does not reach the terminal as a command', async () => {
  const evil = JSON.stringify({
    specversion: '1.0',
    type: 'a\u001b[31mb',
    partitionkey: 'k\u009b',
    data: '\u001b[2J\u0085',
  });
  await printed(['produce', 'kept', evil]);
  const line = await printed(['tail', 'kept', '-n', '1']);
  assert.not.match(line.trimEnd(), /\p{Cc}/u);
  assert.match(line, 'a\\u001b[31mb  k\\u009b  "\\u001b[2J\\u0085"');
});

typed('tail tells JSON, text, bytes and tombstones apart, and shows headers', async () => {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${kafkaPort}`], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  const headers = { tries: ['1', '2'], count: Buffer.from([0, 7]) };
  const messages = [
    { key: 'k', value: '"tea"' },
    { key: 'k', value: 'tea' },
    { key: Buffer.from([0, 5]), value: Buffer.from([0, 49]), headers },
    { key: 'k', value: null },
  ];
  await producer.send({ topic: 'foreign', messages: messages.map((message) => ({ ...message, partition: 0 })) });
  await producer.disconnect();
  const lines = (await printed(['tail', 'foreign'])).trimEnd().split('\n');
  assert.equal(
    lines.map((line) => line.split('  foreign  ')[1]),
    ['k  "tea"', 'k  text:"tea"', 'base64:AAU=  base64:ADE=  tries="1"  tries="2"  count=base64:AAc=', 'k  tombstone'],
  );
  const { record } = JSON.parse(await printed(['tail', 'foreign', '--from', '2', '-n', '1', '--json']));
  const shown = [
    ['tries', '1'],
    ['tries', '2'],
    ['count', { base64: 'AAc=' }],
  ];
  assert.equal(record, { key: { base64: 'AAU=' }, value: 'bytes', headers: shown });
});

typed.run();
