/** `threadkeeper generate`, `propagate` and `handle` as somebody types them, alone and in a pipe of a shell. */

import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { propertiesOf } from '../../core/kit/properties.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper } from '../support/threadkeeper-process.ts';
import { typeCommand } from '../support/typed-commands.ts';

const typed = suite('programs/cli steps');

const MAIN = fileURLToPath(new URL('../../runtime/app/cli/main.js', import.meta.url));
const run = promisify(execFile);
const directory = makeTemporaryDirectory('cli-steps');
typed.after(() => directory.remove());

/** A line of a shell in which `tk` is the command. */
async function shell(line: string): Promise<{ readonly stdout: string; readonly stderr: string }> {
  return await run('sh', ['-c', `tk() { "${process.execPath}" "${MAIN}" "$@"; }; ${line}`]);
}

function linesOf<Line>(text: string): readonly Line[] {
  return text === ''
    ? []
    : text
        .trimEnd()
        .split('\n')
        .map((line): Line => JSON.parse(line));
}

async function printed<Line>(words: readonly string[], input?: string): Promise<readonly Line[]> {
  const { exitCode, stdout, stderr } = await (input === undefined
    ? typeCommand(words)
    : runThreadkeeper(words, { input }));
  // A busy machine skips ticks, and says so.
  assert.equal([exitCode, stderr.replace(/^interval: skipped .*\n/, '')], [0, '']);
  return linesOf<Line>(stdout);
}

interface Placed {
  readonly partition: number;
  readonly offset: number;
  readonly key: string | null;
  readonly owner: number | null;
  readonly event: { readonly id: string; readonly type: string; readonly data: unknown };
}

interface Outcome {
  readonly status: string;
  readonly of: readonly {
    readonly partition: number;
    readonly offset: number;
    readonly key: string;
    readonly id: string;
  }[];
  readonly znodes: readonly { readonly type: string; readonly path: string }[];
  readonly error?: string;
  readonly retryable?: boolean;
  readonly stack?: string;
}

typed('the three steps stand in one pipe, and what comes out is what the events say', async () => {
  const counting = testPlugin('faulty-handler');
  const { stdout, stderr } = await shell(
    `tk generate load --count 5 | tk propagate log --partitions 8 | tk handle "${counting}" --topic numbers`,
  );
  assert.is(stderr, '');
  const outcomes = linesOf<Outcome>(stdout);
  assert.equal(
    outcomes.map(({ status, of }) => [status, of.length]),
    new Array(5).fill(['done', 1]),
  );
  for (const { of, znodes } of outcomes) {
    const [delivery] = of;
    assert.is(delivery?.partition, partitionOfKey(delivery?.key ?? '', 8));
    assert.equal([znodes[0]?.type, znodes[0]?.path], ['combine', '/handled/command-line']);
  }
});

typed('a reader that closes the pipe ends the command quietly, however much output is left', async () => {
  const { stdout, stderr } = await shell(`{ tk generate load; echo "code $?" >&2; } | head -2`);
  assert.is(linesOf(stdout).length, 2);
  assert.is(stderr, 'code 0\n');
});

typed('generate completes what a generator leaves out, and counts', async () => {
  const options = ['--options', '{"everyMs":1}'];
  const ticks = await printed<Placed['event'] & { readonly source: string }>([
    'generate',
    'interval',
    ...options,
    '--count',
    '3',
  ]);
  assert.equal(new Set(ticks.map(({ type, source }) => `${type} ${source}`)), new Set(['tick /generate/interval']));
  // A busy machine skips ticks.
  const [first = 0, second = 0, third = 0] = ticks.map(({ data }) => Number(propertiesOf(data).tick));
  assert.ok(ticks.length === 3 && first >= 1 && first < second && second < third, JSON.stringify(ticks));
  assert.is(new Set(ticks.map(({ id }) => id)).size, 3);
  assert.equal(await printed(['generate', 'load', '--count', '0']), []);
  const lines = await printed<Placed['event']>(['generate', 'stdin', '--options', '{"format":"json"}'], '{"a":1}\n2\n');
  assert.equal(
    lines.map(({ data }) => data),
    [{ a: 1 }, 2],
  );
});

typed('lines in a code page are read when it is named, and refused otherwise', async () => {
  const text = `printf 'M\\374nchen\\nWien' | tk generate stdin`;
  const named = await shell(`${text} --options '{"encoding":"windows-1252"}'`);
  assert.equal([linesOf<Placed['event']>(named.stdout)[0]?.data, named.stderr], ['München', '']);
  const { stdout, stderr } = await shell(`${text} || true`);
  assert.equal(
    linesOf<Placed['event']>(stdout).map(({ data }) => data),
    ['Wien'],
  );
  assert.match(stderr, /stdin, the line at byte 0: expected text in UTF-8, found another encoding: set encoding/);
});

typed('propagate says partition, offset and owner: by the ring, by modulo, or nobody', async () => {
  const keys = ['--key', 'k1'];
  const ring = await printed<Placed>(['propagate', 'log', '--partitions', '8', '--replicas', '5', ...keys, '1', '2']);
  assert.equal(
    ring.map(({ partition, offset }) => [partition, offset]),
    [
      [partitionOfKey('k1', 8), 0],
      [partitionOfKey('k1', 8), 1],
    ],
  );
  assert.ok(ring.every(({ owner }) => owner === ring[0]?.owner && owner !== null && owner >= 1 && owner <= 5));
  const modulo = ['--partitions', '6', '--placement', 'modulo', '--replicas', '4'];
  const dealt = await printed<Placed>(['propagate', 'log', ...modulo], '0\n1\n2\n3\n4\n5\n');
  assert.equal(
    dealt.map(({ partition, owner }) => [partition, owner]),
    [
      [0, 1],
      [1, 2],
      [2, 3],
      [3, 4],
      [4, 1],
      [5, 2],
    ],
  );
  const memory = await printed<Placed>([
    'propagate',
    'memory',
    '--options',
    '{"capacity":2}',
    '--topic',
    't',
    '7',
    '8',
    '9',
  ]);
  assert.equal(
    memory.map(({ offset, owner, event }) => [offset, owner, event.data]),
    [
      [0, null, 7],
      [1, null, 8],
      [2, null, 9],
    ],
  );
});

typed('handle tells of failures event by event, goes on, and ends with 1', async () => {
  const faulty = testPlugin('faulty-handler');
  const { exitCode, stdout } = await typeCommand([
    'handle',
    faulty,
    '{"do":"throw"}',
    '{"do":"never"}',
    '{"do":"nonsense"}',
    '{"do":"ok"}',
  ]);
  assert.is(exitCode, 1);
  const outcomes = linesOf<Outcome>(stdout);
  assert.equal(
    outcomes.map(({ status, retryable }) => [status, retryable]),
    [
      ['failed', true],
      ['failed', false],
      ['failed', false],
      ['done', undefined],
    ],
  );
  assert.match(outcomes[0]?.error ?? '', 'told to throw');
  assert.match(outcomes[0]?.stack ?? '', /^RangeError: told to throw\n {4}at .*faulty-handler/);
  assert.match(outcomes[2]?.error ?? '', 'znodes[0].path: not a valid znode path');
});

typed('a handler that takes too long is told of, and does not hold up the next event', async () => {
  const faulty = testPlugin('faulty-handler');
  const slow = await typeCommand(['handle', faulty, '--timeout', '20', '{"do":"late"}', '{"do":"ok"}']);
  assert.is(slow.exitCode, 1);
  const [late, ok] = linesOf<Outcome>(slow.stdout);
  assert.match(late?.error ?? '', 'took longer than 20 ms');
  assert.is(ok?.status, 'done');
});

typed('a propagator that swallows events is named instead of waited for', async () => {
  const file = join(directory.path, 'swallow.mjs');
  writeFileSync(
    file,
    `import { definePropagator } from ${JSON.stringify(import.meta.resolve('threadkeeper/plugin'))};
     export default definePropagator({ name: 'swallow', create: () => ({
       guarantee: 'at-most-once', batchMax: 10, publish: async () => {}, close: async () => {},
       subscribe: () => ({ pull: () => new Promise(() => {}), settle: async () => {}, close: async () => {} }) }) });`,
  );
  const { exitCode, stderr } = await typeCommand(['propagate', file, '1']);
  assert.is(exitCode, 1);
  assert.match(stderr, /plugin swallow failed in propagator: 0 of 1 events were delivered/);
});

typed('typed events are read as Windows saves them; bytes that are no text are told with their line', async () => {
  const file = join(directory.path, 'saved.ndjson');
  for (const content of ['\ufeff{"a":1}\r\n2', Buffer.from('\ufeff{"a":1}\r\n2', 'utf16le')]) {
    writeFileSync(file, content);
    const { stdout } = await shell(`tk propagate memory < ${file}`);
    assert.equal(
      linesOf<Placed>(stdout).map(({ event }) => event.data),
      [{ a: 1 }, 2],
    );
  }
  writeFileSync(file, Buffer.from('1\n"Zoë"', 'latin1'));
  const { stdout } = await shell(`tk propagate memory < ${file} 2>&1 || echo "code $?"`);
  assert.match(stdout, /threadkeeper: line 2 is not valid UTF-8\ncode 2/);
});

typed('what is wrong with plugins, options and input has its exit code and its words', async () => {
  const broken = join(directory.path, 'broken.mjs');
  writeFileSync(broken, 'throw new Error("it will not load");');
  for (const [words, input, code, problem] of [
    [['generate', 'lod'], '', 2, /unknown generator "lod": expected .*did you mean load\?/],
    [['generate', 'load', '--options', '{"keyz":1}'], '', 2, /--options\.keyz: expected a known key/],
    [['generate', 'load', '--options', '[]'], '', 2, /expected a JSON object/],
    [['handle', broken, '1'], '', 4, /it will not load/],
    [['handle', './absent.mjs', '1'], '', 4, /absent\.mjs failed in load/],
    [['propagate', 'log', '--partitions', '0'], '', 2, /from 1 to 65536/],
    [['propagate', 'log', '--partitions', '2000', '1'], '', 2, /partitions: expected .*1024/],
    [['propagate', 'log'], '1\nnonsense\n', 2, /line 2 is not valid JSON/],
    [
      ['propagate', 'log'],
      '{"specversion":"1.0","type":"x","time":1}\n',
      2,
      /event 1: not a CloudEvent 1\.0: time: expected/,
    ],
  ] as const) {
    const { exitCode, stderr } = await (input === '' ? typeCommand(words) : runThreadkeeper(words, { input }));
    assert.is(exitCode, code, words.join(' '));
    assert.match(stderr, problem);
  }
});

typed.run();
