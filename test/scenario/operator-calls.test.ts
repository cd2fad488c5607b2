/** Each call that an operator makes has the same result from code, through the page's API, and on the command line. */

import { isDeepStrictEqual } from 'node:util';
import { type App, defineApp } from 'threadkeeper';
import { defineJob, defineWorkflow, type RunsHandle, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/operator-calls');
const HOUR = 3_600_000;
const tried = new Set<string>();
const undone = new Set<string>();

/** Fails once for the data `fail`, and waits for its abort for `hang`. */
async function work(id: string, data: unknown, signal: AbortSignal): Promise<unknown> {
  if (data === 'hang') await new Promise((resolve) => signal.addEventListener('abort', resolve));
  if (data !== 'fail' || tried.has(id)) return data;
  tried.add(id);
  throw new Error('the server is down');
}

const mail = defineJob({
  name: 'mail',
  concurrency: 2,
  retry: { delayMs: HOUR },
  run: ({ data }, { id, signal }) => work(id, data, signal),
});
const order = defineWorkflow({
  name: 'order',
  version: 2,
  async run({ data }, { key, step, waitFor }) {
    await step('pay', () => 'paid', { undo: () => void undone.add(key) });
    const retry = { attempts: key === 'held' ? 1 : 2, delayMs: HOUR };
    await step('ship', ({ id, signal }) => work(id, data, signal), retry);
    return data === 'fail' ? 'shipped' : (await waitFor('approved'))?.data;
  },
});
const schedule = [{ key: 'eu', cron: '0 3 29 2 *', timezone: 'Europe/Berlin' }];
const report = defineJob({ name: 'report', schedule, run() {} });

/** The runs that a row can begin with, by key: the phase, and the start that leads there. */
const GIVEN = {
  backoff: ['delayed', 'fail', {}],
  later: ['delayed', 'ok', { delayMs: HOUR }],
  failed: ['failed', 'fail', { attempts: 1 }],
  done: ['done', 'ok', {}],
  busy: ['running', 'hang', {}],
  held: ['held', 'fail', {}],
  waits: ['suspended', 'ok', {}],
} as const;

let app: App;
let clientPort = 0;

async function post(name: string, params: object) {
  const page = app.page({ base: '/admin/', authorize: () => true });
  const headers = { origin: 'https://shop.example', 'content-type': 'application/json' };
  const body = JSON.stringify(params);
  const response = await page(new Request(`https://shop.example/admin/api/${name}`, { method: 'POST', headers, body }));
  const text = await response.text();
  assert.is(response.status, 200, text);
  return JSON.parse(text);
}

async function output(...args: string[]): Promise<string> {
  const { stdout, stderr, exitCode } = await typeCommand([...args, '--client-port', `${clientPort}`]);
  assert.is(exitCode, 0, stderr);
  return stdout;
}

async function listed(runs: RunsHandle, which?: Parameters<RunsHandle['list']>[0]) {
  const all = [];
  for await (const one of runs.list(which)) all.push(one);
  return all;
}

async function untilRuns(runs: RunsHandle, expected: Readonly<Record<string, string>>): Promise<void> {
  const shown = async () => {
    const all = await listed(runs);
    const words = all.map(({ key, run }) => [key, [run.phase, run.result, undone.has(key) && 'undone']] as const);
    return Object.fromEntries(words.map(([key, parts]) => [key, parts.filter(Boolean).join(' ')]));
  };
  await eventually(async () => isDeepStrictEqual(await shown(), expected)).catch(async () =>
    assert.equal(await shown(), expected),
  );
}

/** Leaves only these runs. */
async function stage(runs: RunsHandle, keys: readonly (keyof typeof GIVEN)[]): Promise<void> {
  await runs.resume();
  await runs.cancel({});
  await eventually(async () => {
    await runs.remove({});
    return (await listed(runs)).length === 0;
  });
  undone.clear();
  for (const key of keys) {
    const [phase, data, options] = GIVEN[key];
    await runs.start(data, { key, ...options });
    // A short job runs before its start is stored, and only stored runs are listed.
    await eventually(async () => (await listed(runs, { phase })).some((one) => one.key === key));
  }
}

type Json = Awaited<ReturnType<typeof post>>;

interface Row {
  readonly of: 'mail' | 'order';
  readonly given: readonly (keyof typeof GIVEN)[];
  readonly isPaused?: true;
  readonly code: (runs: RunsHandle) => Promise<unknown>;
  readonly page: readonly [request: string, params: object];
  readonly command: string;
  /** Takes the call's result out of a tool's response. Absent if the handle returns nothing. */
  readonly read?: (response: Json) => unknown;
  readonly result?: unknown;
  readonly after?: Readonly<Record<string, string>>;
}

const keysIn = (response: Json) => (Array.isArray(response) ? response : response.entries).map(({ key }: Json) => key);
const count = (response: Json) => response.retried ?? response.cancelled ?? response.removed ?? response;
const pausedIn = (response: Json) => (response.tasks ? response.tasks.isPaused === true : response);

const ROWS: Readonly<Record<string, Row>> = {
  start: {
    of: 'mail',
    given: [],
    code: (runs) => runs.start('hi', { key: 'k', id: 'i' }),
    page: ['runs.start', { key: 'k', id: 'i', event: { data: 'hi' } }],
    command: 'start --key k --id i --data "hi"',
    read: ({ key }) => key,
    result: 'k',
    after: { k: 'done hi' },
  },
  get: {
    of: 'mail',
    given: ['failed'],
    code: (runs) => runs.get('failed'),
    page: ['runs.get', { key: 'failed' }],
    command: 'get --key failed',
    read: (response) => (response.run ?? response).error,
    result: 'the server is down',
  },
  send: {
    of: 'order',
    given: ['waits'],
    code: (runs) => runs.send('waits', 'approved', 'yes'),
    page: ['runs.send', { key: 'waits', type: 'approved', event: { data: 'yes' } }],
    command: 'send --key waits --type approved --data "yes"',
    after: { waits: 'done yes' },
  },
  'list a phase in reverse': {
    of: 'mail',
    given: ['backoff', 'done', 'later'],
    code: (runs) => listed(runs, { phase: 'delayed', reverse: true }),
    page: ['runs.byKey', { phase: 'delayed', reverse: true }],
    command: 'list --phase delayed --reverse',
    read: keysIn,
    result: ['later', 'backoff'],
  },
  counts: {
    of: 'order',
    given: ['backoff', 'held', 'waits'],
    code: (runs) => runs.counts({ by: 'phase' }),
    page: ['runs.overview', {}],
    command: 'count --by phase',
    read: (response) => response[0]?.byPhase ?? response,
    result: { waiting: 0, delayed: 1, running: 0, suspended: 1, held: 1, done: 0, failed: 0, cancelled: 0 },
  },
  'retry a job in a backoff': {
    of: 'mail',
    given: ['backoff'],
    code: (runs) => runs.retry('backoff'),
    page: ['runs.retry', { keys: ['backoff'] }],
    command: 'retry --key backoff',
    read: count,
    result: 1,
    after: { backoff: 'done fail' },
  },
  'retry a step in a backoff': {
    of: 'order',
    given: ['backoff'],
    code: (runs) => runs.retry('backoff'),
    page: ['runs.retry', { keys: ['backoff'] }],
    command: 'retry --key backoff',
    read: count,
    result: 1,
    after: { backoff: 'done shipped' },
  },
  'retry the delayed jobs': {
    of: 'mail',
    given: ['backoff', 'later', 'failed'],
    code: (runs) => runs.retry({ phase: 'delayed' }),
    page: ['runs.retryAll', { phase: 'delayed' }],
    command: 'retry --phase delayed',
    read: count,
    result: 1,
    after: { backoff: 'done fail', later: 'delayed', failed: 'failed' },
  },
  'retry all': {
    of: 'mail',
    given: ['backoff', 'failed'],
    code: (runs) => runs.retry({}),
    page: ['runs.retryAll', {}],
    command: 'retry --problems',
    read: count,
    result: 1,
    after: { backoff: 'delayed', failed: 'done fail' },
  },
  'give a run a version': {
    of: 'order',
    given: ['waits'],
    code: (runs) => runs.retry('waits', { version: 1 }),
    page: ['runs.retry', { keys: ['waits'], version: 1 }],
    command: 'retry --key waits --with-version 1',
    read: count,
    result: 1,
    after: { waits: 'suspended' },
  },
  'retry all with a version': {
    of: 'order',
    given: ['held', 'waits'],
    code: (runs) => runs.retry({}, { version: 1 }),
    page: ['runs.retryAll', { version: 1, onlyAdvised: false, problems: false }],
    command: 'retry --all --with-version 1',
    read: count,
    result: 1,
    after: { held: 'done shipped', waits: 'suspended' },
  },
  'cancel a run': {
    of: 'order',
    given: ['waits'],
    code: (runs) => runs.cancel('waits'),
    page: ['runs.cancel', { keys: ['waits'] }],
    command: 'cancel --key waits',
    after: { waits: 'cancelled undone' },
  },
  'cancel a phase without undo': {
    of: 'order',
    given: ['waits', 'backoff'],
    code: (runs) => runs.cancel({ phase: 'suspended', undo: false }),
    page: ['runs.cancelAll', { phase: 'suspended', undo: false }],
    command: 'cancel --phase suspended --no-undo --yes',
    read: count,
    result: 1,
    after: { waits: 'cancelled', backoff: 'delayed' },
  },
  'empty a queue': {
    of: 'mail',
    given: ['busy', 'later', 'failed'],
    code: (runs) => runs.cancel({ keepRunning: true }),
    page: ['runs.cancelAll', { keepRunning: true }],
    command: 'cancel --all --keep-running --yes',
    read: count,
    result: 1,
    after: { busy: 'running', later: 'cancelled', failed: 'failed' },
  },
  'remove a job': {
    of: 'mail',
    given: ['done', 'failed'],
    code: (runs) => runs.remove('done'),
    page: ['runs.remove', { keys: ['done'] }],
    command: 'remove --key done',
    read: count,
    result: 1,
    after: { failed: 'failed' },
  },
  'remove the failed jobs': {
    of: 'mail',
    given: ['done', 'failed'],
    code: (runs) => runs.remove({ status: 'failed' }),
    page: ['runs.removeAll', { status: 'failed' }],
    command: 'remove --status failed --yes',
    read: count,
    result: 1,
    after: { done: 'done ok' },
  },
  pause: {
    of: 'mail',
    given: [],
    code: (runs) => runs.pause().then(() => runs.isPaused()),
    page: ['pipelines.pause', { only: 'tasks' }],
    command: 'pause',
    read: pausedIn,
    result: true,
  },
  resume: {
    of: 'mail',
    given: [],
    isPaused: true,
    code: (runs) => runs.resume().then(() => runs.isPaused()),
    page: ['pipelines.resume', {}],
    command: 'resume',
    read: pausedIn,
    result: false,
  },
};

const handleOf = (name: Row['of']): RunsHandle => runsOf(app, name === 'mail' ? mail : order);

const TOOLS: Readonly<Record<string, (row: Row) => Promise<Json>>> = {
  code: ({ of, code }) => code(handleOf(of)),
  'the page': ({ of, page: [request, params] }) => post(request, { pipeline: of, ...params }),
  'the command line': async ({ of, command }) =>
    JSON.parse(await output('events', 'runs', ...command.split(' '), of, '--json')),
};

t.before(async () => {
  [clientPort = 0] = await findFreePorts(1);
  const config = { ensemble: { clientPort, replicas: 1, inMemory: true }, propagator: 'log' };
  app = defineApp({ handlers: [mail, order, report], config, log() {} });
  await app.start();
});

t.after(() => app.close());

for (const [name, row] of Object.entries(ROWS)) {
  for (const [tool, call] of Object.entries(TOOLS)) {
    t(`${name}, from ${tool}`, async () => {
      const runs = handleOf(row.of);
      await stage(runs, row.given);
      if (row.isPaused) await runs.pause();
      const response = await call(row);
      if (row.read) assert.equal(row.read(response), row.result);
      if (row.after) await untilRuns(runs, row.after);
    });
  }
}

t('the page counts for a retry only the delayed jobs that are in a backoff', async () => {
  await stage(handleOf('mail'), ['backoff', 'later', 'failed']);
  const select = async (phase?: string) =>
    (await post('runs.select', { pipeline: 'mail', to: 'retry', phase })).entries;
  assert.equal([await select('delayed'), await select()], [['backoff'], ['failed']]);
});

t('the page counts for a cancel the starts that the worker reads between two of its requests', async () => {
  const runs = handleOf('mail');
  await stage(runs, ['backoff', 'later']);
  await app.pause('mail');
  await runs.start('ok', { key: 'a', delayMs: HOUR });
  // A selection covers the starts of earlier milliseconds.
  const startedMs = Date.now();
  await eventually(() => Date.now() > startedMs);
  let page = await post('runs.select', { pipeline: 'mail', to: 'cancel', limit: 1 });
  const keys = new Set(page.entries);
  await app.resume('mail');
  await eventually(async () => (await app.countStates('mail', { by: 'status' })).running === 3);
  while (page.next !== null) {
    page = await post('runs.select', { pipeline: 'mail', to: 'cancel', limit: 1, after: page.next });
    for (const key of page.entries) keys.add(key);
  }
  assert.equal([...keys].sort(), ['a', 'backoff', 'later']);
});

t("the page has a job's schedule", async () => {
  const [{ due, ...shown }] = await post('schedules', {});
  assert.equal(shown, { pipeline: 'report', key: 'eu', schedule: '0 3 29 2 *', timezone: 'Europe/Berlin' });
  assert.match(new Date(due[0]).toISOString(), '-02-29T02:00');
});

t('status counts the jobs of a full queue, and speaks of neither tasks nor keys', async () => {
  const runs = handleOf('mail');
  await stage(runs, ['failed', 'backoff', 'busy']);
  for (const key of ['second', 'third']) await runs.start('hang', { key });
  try {
    await eventually(async () => /^mail +running +2 of 2 +1 +1 +0 +1 /m.test(await output('status')));
    const text = await output('status');
    assert.match(text, 'job "backoff" is retried: the server is down');
    assert.is(/\btasks?\b|of key|keys? (has|have)/.test(text), false, text);
  } finally {
    await runs.cancel({});
  }
});

t.run();
