/** Compiles users' programs against the built package: `usage.ts` and `workflows.ts`, as they are and once for each mistake, and `fakes.ts`. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readPage } from '../../support/page-files.ts';
import { assertStreamErrors, STREAM_PROGRAMS } from '../../support/stream-types.ts';
import { assert, suite } from '../../support/suite.ts';

const root = fileURLToPath(new URL('../../../..', import.meta.url));

/** The correct code, and what replaces it. */
const MISTAKES: Readonly<Record<string, readonly [string, string]>> = {
  'publish-wrong-field': ["items: ['tea']", 'items: [1]'],
  'publish-output-for-input': ["at: 'today'", 'at: new Date()'],
  'publish-wrong-in-list': ["data: { kind: 'paid' } }]", "data: { kind: 'lost' } }]"],
  'publish-no-data': [", data: { kind: 'paid' } }]", ' }]'],
  'handle-input-for-output': ['at.toISOString()', 'at.toUpperCase()'],
  'handle-unknown-kind': ["event.data.kind === 'paid'", "event.data.kind === 'lost'"],
  'batch-unknown-field': ['data.lines.length', 'data.rows.length'],
  'events-unknown-field': ['data.to.trim()', 'data.from.trim()'],
  'consumer-unknown-field': ['data.tone.trim()', 'data.mood.trim()'],
  'consumer-ack-without-manual': ["'report', ack: 'manual'", "'report'"],
  'request-wrong-data': ["'ask', data: { kind: 'paid' }", "'ask', data: { kind: 'lost' }"],
  'request-unknown-reply': ['.price.toFixed()', '.cost.toFixed()'],
  'state-read': ['state.open > 9', 'state.closed > 9'],
  'state-returned': ['open: state.open + 1', "open: 'many'"],
  'reply-returned': ['reply: { price: 3 }', "reply: { price: '3' }"],
  'emit-wrong-literal': ["tone: 'kind', lines", "tone: 'rude', lines"],
  'emit-other-topic': ["topic: audit, event: { type: 'seen'", "topic: mail, event: { type: 'seen'"],
  'emit-in-other-branch': ['count: 10', "count: 'ten'"],
  'emit-no-data': [', data: { count: 1 } }', ' }'],
  'emit-key-in-capitals': ["type: 'anything', data", "type: 'anything', partitionKey: 'ada', data"],
  'emit-time-in-capitals': ["type: 'anything', data", "type: 'anything', notBefore: 'noon', data"],
  'publish-key-in-capitals': ["partitionkey: 'ada'", "partitionKey: 'ada'"],
  'emit-from-timer': ['to: key, ', ''],
  'task-wrong-data': ["urls: ['a']", 'urls: 1'],
  'task-wrong-result': ['result.toFixed(', 'result.padEnd('],
  'emit-from-batch': ['count: data.lines.length', 'count: data.lines'],
};

const WORKFLOW_MISTAKES: typeof MISTAKES = {
  'send-misspelt-type': ["'ada', 'comment'", "'ada', 'coment'"],
  'send-output-for-input': ["'2030-01-01'", 'new Date()'],
  'send-no-data': [", '2030-01-01'", ''],
  'send-wrong-start': ['month: 4', "month: 'April'"],
  'wait-misspelt-type': ["waitFor('comment'", "waitFor('coment'"],
  'wait-input-for-output': ['data.getTime()', 'data.trim()'],
  'wait-timeout-ignored': ['comment?.data', 'comment.data'],
  'start-wrong-data': ['month: 1', "month: 'January'"],
  'round-wrong-in-helper': ['month: 2', "month: 'February'"],
  'round-wrong-data': ['month: 3', "month: 'March'"],
};

const RESULT_MISTAKES: typeof MISTAKES = {
  'job-returns-response': ["async () => (await fetch('/job')).status", "() => fetch('/job')"],
  'job-returns-query-result': ['async () => (await query()).rows', '() => query()'],
  'job-returns-set': ["['job']", 'new Set()'],
  'job-returns-promise': ["['job']", 'Promise.resolve(1)'],
  'job-returns-bytes': ["['job']", "Buffer.from('a')"],
  'step-returns-response': ["(await fetch('/step')).status)", "(await fetch('/step')).clone()).then(() => 1)"],
  'step-returns-bigint': ['cents: 1', 'cents: 1n'],
  'workflow-returns-function': ["['workflow']", '() => 1'],
  'task-returns-response': ["async () => (await fetch('/task')).status", "() => fetch('/task')"],
};

/** Compiles the programs in one run, as a project that has installed the package. @returns what the compiler printed */
function compile(programs: Readonly<Record<string, string>>, options: object = {}): string {
  const folder = mkdtempSync(join(tmpdir(), 'threadkeeper-types-'));
  try {
    mkdirSync(join(folder, 'node_modules'));
    symlinkSync(root, join(folder, 'node_modules/threadkeeper'));
    for (const name of ['rxjs', '@types'])
      symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
    for (const [name, source] of Object.entries(programs)) writeFileSync(join(folder, `${name}.mts`), source);
    const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: 'nodenext', types: ['node'] };
    writeFileSync(
      join(folder, 'tsconfig.json'),
      JSON.stringify({ compilerOptions: { ...compilerOptions, ...options } }),
    );
    const tsc = join(root, 'node_modules/.bin/tsc');
    const { stdout, status } = spawnSync(tsc, ['--pretty', 'false'], { cwd: folder, encoding: 'utf8' });
    assert.is(status === 0, stdout === '', `the compiler ended with ${status}`);
    return stdout;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

const sourceOf = (name: string): string => readFileSync(join(root, 'test/programs/types', name), 'utf8');

function withMistakes(file: string, mistakes: typeof MISTAKES): Record<string, string> {
  const source = sourceOf(`${file}.ts`);
  const programs = { [file]: source };
  for (const [name, [correct, wrong]] of Object.entries(mistakes)) {
    assert.is(source.split(correct).length, 2, `${name} replaces one place`);
    programs[name] = source.replace(correct, wrong);
  }
  return programs;
}

const types = suite('programs/types');

types('correct use of typed topics and workflows compiles, and each mistake does not', () => {
  const printed = compile({ ...withMistakes('usage', MISTAKES), ...withMistakes('workflows', WORKFLOW_MISTAKES) });
  // Codes below 2000 are syntax errors, which would hide all others.
  const refused = new Set(
    Array.from(printed.matchAll(/^(\S+)\.mts\(\d+,\d+\): error TS(?!1\d{3}:)\d+/gm), ([, name]) => name),
  );
  assert.equal([...refused].sort(), Object.keys({ ...MISTAKES, ...WORKFLOW_MISTAKES }).sort(), printed);
});

types('the message for a wrong emitted event or a wrong value of a znode names the mistake', () => {
  const head = `import { defineApp, defineTopic } from 'threadkeeper';
    import { defineHandler, defineZnode, fields, number } from 'threadkeeper/plugin';
    const schema = fields({ percent: number() });
    const topic = defineTopic('sales', schema);`;
  const returning = (events: string) =>
    `${head} defineHandler({ name: 'a', create: () => ({ handle: () => ({ events: ${events} }) }) });`;
  const emitting = (event: string) => returning(`[{ topic, event: ${event} }]`);
  const sale = "{ type: 'sale', data: { percent: 1 } }";
  const printed = compile({
    lacking: emitting("{ type: 'sale', data: { precent: 1 } }"),
    wrong: emitting("{ type: 'sale', data: { percent: 'ten' } }"),
    capital: emitting("{ type: 'sale', notBefore: 'noon', data: { percent: 1 } }"),
    key: emitting("{ type: 'sale', partitionKey: 'ada', data: { percent: 1 } }"),
    type: emitting("{ tpye: 'sale', data: { percent: 1 } }"),
    event: returning(`[{ topic, event: ${sale} }, { topic: 'log', evnet: ${sale} }]`),
    topic: returning(`[{ topik: 'log', event: ${sale} }]`),
    result: `${head} defineHandler({ name: 'a', create: () => ({ handle: async () => ({ event: [{ topic, event: ${sale} }] }) }) });`,
    published: `${head} await defineApp().publish('log', { type: 'sale', partitionKey: 'ada' });`,
    'untyped-list': returning('JSON.parse("[]")'),
    'untyped-item': returning('[JSON.parse("{}")]'),
    untyped: emitting('JSON.parse("{}")'),
    znode: `${head} await defineApp().set(defineZnode('/sale', schema), { percent: 'ten' });`,
  });
  const errors = new Map(printed.split(/^(?=\S)/m).map((error) => [error.split('.')[0], error.trim()]));
  assert.equal(
    [...errors.keys()].sort(),
    ['capital', 'event', 'key', 'lacking', 'published', 'result', 'topic', 'type', 'wrong', 'znode'],
    printed,
  );
  assert.match(errors.get('lacking') ?? '', /^.{0,160}it has no data\.percent"'\.$/);
  assert.match(errors.get('wrong') ?? '', /^.{0,160}it has a wrong data\.percent"'\.$/);
  assert.match(errors.get('capital') ?? '', /^.{0,160}has notBefore: write notbefore.{0,40}$/);
  assert.match(errors.get('key') ?? '', /^.{0,160}has partitionKey: write partitionkey.{0,40}$/);
  assert.match(errors.get('type') ?? '', /^.{0,160}an emitted event has no type"'\.$/);
  assert.match(errors.get('result') ?? '', /^.{0,160}a result has event: write events"'\.$/);
  assert.match(errors.get('published') ?? '', /^.{0,160}write partitionkey.{0,40}$/);
  for (const field of ['event', 'topic'])
    assert.match(errors.get(field) ?? '', /^.{0,160}needs the fields topic and event"'\.$/);
  assert.match(
    errors.get('znode') ?? '',
    /'percent' are incompatible\.\s+Type 'string' is not assignable to type 'number'\.$/,
  );
});

types('a result that JSON cannot hold does not compile, in a job, a step, a workflow and a task', () => {
  const printed = compile(withMistakes('results', RESULT_MISTAKES));
  const errors = printed.split(/^(?=\S)/m).filter((error) => error.includes('return plain data'));
  assert.equal(errors.map((error) => error.split('.')[0]).sort(), Object.keys(RESULT_MISTAKES).sort(), printed);
  assert.not.match(printed, /^results\.mts/m);
});

types('a time may be a Temporal value, and the types compile without the library for Temporal', () => {
  const reading = (time: string) => `import { defineApp } from 'threadkeeper';
    import 'threadkeeper/client'; import 'threadkeeper/streams'; import 'threadkeeper/testing'; import 'threadkeeper/workflow';
    defineApp({}).read('orders', { from: ${time} });`;
  const programs = {
    instant: reading('Temporal.Now.instant()'),
    zoned: reading('Temporal.Now.zonedDateTimeISO()'),
    local: reading('Temporal.Now.plainDateISO()'),
  };
  assert.equal(compile(programs, { lib: ['esnext'] }).match(/^\w+(?=\.mts)/gm), ['local']);
  assert.not.match(
    compile({ date: reading('new Date()') }, { lib: ['es2023'], skipLibCheck: false }),
    /Temporal|^date/m,
  );
});

types('each step of a definition infers its values, and each mistake gets one error', () => {
  assertStreamErrors(compile(STREAM_PROGRAMS));
});

types('the fakes of runtimes and contexts that compiled with an earlier release still compile', () => {
  assert.is(compile({ fakes: sourceOf('fakes.ts') }), '');
});

types('a plugin that imports only threadkeeper/plugin has a typed app, without stop', () => {
  const plugin = `import { definePlugin } from 'threadkeeper/plugin';
    export default definePlugin({ name: 'board', apply({ app }) {
      app.states$<number>('rooms').subscribe(({ state }) => state?.toFixed());
      app.stop();
    } });`;
  assert.match(compile({ plugin }), /^.*'stop' does not exist on type 'PluginApp'\.\n$/);
});

types('the operator of docs/writing-plugins.md compiles', () => {
  const operator = readPage('docs/writing-plugins.md').files.get('total.mjs');
  assert.ok(operator);
  assert.is(compile({ operator }), '');
});

types.run();
