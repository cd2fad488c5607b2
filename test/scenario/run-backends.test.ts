/**
 * What each call about runs does, from each tool, while its worker runs, is paused, lacks the job, or is absent.
 * A new call of the handle does not compile until it has a row.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { firstValueFrom, lastValueFrom } from 'rxjs';
import { type App, defineApp } from 'threadkeeper';
import { defineJob, defineWorkflow, type RunsHandle, retryRun, runsOf } from 'threadkeeper/workflow';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { openKafkaSite } from '../support/kafka-site.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('scenario/run-backends', { timeoutMs: 180_000 });

const mail = defineJob({ name: 'mail', retry: { attempts: 1 }, run: () => Promise.reject(new Error('down')) });
const order = defineWorkflow({ name: 'order', version: 1, run: (_event, { waitFor }) => waitFor('paid') });
const other = defineJob({ name: 'other', run() {} });

const WORKERS = ['running', 'paused', 'switched off', 'absent'] as const;
const REFUSALS = {
  ended: /nothing was sent, because the run .* is failed/,
  paused: /is paused/,
  'no worker': /none of its workers runs/,
  unknown: /there is no pipeline|no pipeline handles|the stream cannot be read/,
};

/** `waits`: the call works once the worker runs again. */
type Cell = 'works' | 'waits' | keyof typeof REFUSALS;
/** One cell for each of `WORKERS`. */
type Cells = readonly [Cell, Cell, Cell, Cell];

const ALWAYS: Cells = ['works', 'works', 'works', 'works'];
/** Only a handle has the definition that a read of the stored topics needs. */
const WITH_WORKER: Cells = ['works', 'works', 'unknown', 'no worker'];
const FOLLOWS: Cells = ['works', 'works', 'unknown', 'waits'];
const AFTER_PAUSE: Cells = ['works', 'waits', 'unknown', 'no worker'];
const NOT_IN_PAUSE: Cells = ['works', 'paused', 'unknown', 'no worker'];

/** Each cell has a key of its own, whose job has failed. */
interface Subject {
  readonly app: App;
  readonly mails: RunsHandle;
  readonly key: string;
}

interface Row {
  /** Matches the JSON of each tool's response. */
  readonly gives: RegExp;
  readonly handle: readonly [Cells, call: (subject: Subject) => Promise<unknown>];
  /** `KEY` stands for the cell's key. */
  readonly tools?: readonly [Cells, command: string, request: string, params: object];
  readonly retryRun?: Cells;
}

const FAILED = /"failed"/;
const ONE = /^1$|"(cancelled|stored|retried|removed)":1\b/;

const TABLE: Record<keyof RunsHandle | `${'cancel' | 'retry' | 'remove'} all`, Row> = {
  start: {
    gives: /-new"}$/,
    handle: [ALWAYS, ({ mails, key }) => mails.start(1, { key: `${key}-new` })],
    tools: [WITH_WORKER, 'start --key KEY-new', 'runs.start', { key: 'KEY-new', id: 'i', event: {} }],
  },
  send: {
    gives: /^null$/,
    handle: [ALWAYS, ({ mails, key }) => mails.send(key, 'note')],
    tools: [
      ['ended', 'ended', 'unknown', 'no worker'],
      'send --key KEY --type note',
      'runs.send',
      { key: 'KEY', type: 'note', event: {} },
    ],
  },
  // In a pause, the events of the rows above are unhandled, and `remove` would have to wait for them.
  remove: {
    gives: ONE,
    handle: [NOT_IN_PAUSE, ({ mails, key }) => mails.remove(key)],
    tools: [NOT_IN_PAUSE, 'remove --key KEY', 'runs.remove', { keys: ['KEY'] }],
  },
  'remove all': {
    gives: ONE,
    handle: [NOT_IN_PAUSE, ({ mails, key }) => mails.remove({ prefix: key })],
    tools: [NOT_IN_PAUSE, 'remove --prefix KEY --yes', 'runs.removeAll', { prefix: 'KEY' }],
  },
  get: {
    gives: FAILED,
    handle: [ALWAYS, ({ mails, key }) => mails.get(key)],
    tools: [WITH_WORKER, 'get --key KEY', 'runs.get', { key: 'KEY' }],
  },
  result: { gives: FAILED, handle: [['works', 'works', 'unknown', 'works'], failureOf] },
  get$: { gives: FAILED, handle: [FOLLOWS, ({ mails, key }) => firstValueFrom(mails.get$(key))] },
  changes$: { gives: /"phase"/, handle: [['works', 'waits', 'unknown', 'waits'], nextChange] },
  stream: { gives: FAILED, handle: [FOLLOWS, ({ mails, key }) => lastValueFrom(mails.stream(key))] },
  streamResponse: {
    gives: /failed/,
    handle: [FOLLOWS, ({ mails, key }) => mails.streamResponse(key, new Request('http://localhost/')).text()],
  },
  list: {
    gives: FAILED,
    handle: [ALWAYS, ({ mails, key }) => collect(mails.list({ prefix: key }))],
    tools: [WITH_WORKER, 'list --prefix KEY', 'runs.byKey', { prefix: 'KEY' }],
  },
  counts: {
    gives: /"failed":[1-9]/,
    handle: [ALWAYS, ({ mails }) => mails.counts({ by: 'phase' })],
    tools: [WITH_WORKER, 'count --by phase', 'runs.overview', {}],
  },
  cancel: {
    gives: /^null$|"(cancelled|stored)":1\b/,
    handle: [ALWAYS, ({ mails, key }) => mails.cancel(key)],
    tools: [WITH_WORKER, 'cancel --key KEY', 'runs.cancel', { keys: ['KEY'] }],
  },
  'cancel all': {
    gives: ONE,
    handle: [
      ['works', 'paused', 'works', 'works'],
      ({ mails, key }) => mails.cancel({ prefix: key, status: 'failed' }),
    ],
    tools: [
      WITH_WORKER,
      'cancel --prefix KEY --status failed --yes',
      'runs.cancelAll',
      { prefix: 'KEY', status: 'failed' },
    ],
  },
  retry: {
    gives: ONE,
    handle: [AFTER_PAUSE, ({ mails, key }) => mails.retry(key)],
    tools: [NOT_IN_PAUSE, 'retry --key KEY', 'runs.retry', { keys: ['KEY'] }],
    retryRun: NOT_IN_PAUSE,
  },
  'retry all': {
    gives: ONE,
    handle: [NOT_IN_PAUSE, ({ mails, key }) => mails.retry({ prefix: key })],
    tools: [NOT_IN_PAUSE, 'retry --prefix KEY', 'runs.retryAll', { prefix: 'KEY' }],
  },
  check: { gives: /"checked":1,/, handle: [ALWAYS, ({ app }) => runsOf(app, order).check()] },
  pause: {
    gives: /^null$|"isPaused":true|"paused"/,
    handle: [ALWAYS, ({ mails }) => mails.pause()],
    tools: [WITH_WORKER, 'pause', 'pipelines.pause', { only: 'tasks' }],
  },
  isPaused: { gives: /^true$/, handle: [ALWAYS, ({ mails }) => mails.isPaused()] },
  resume: {
    gives: /^false$|"state":"running"/,
    handle: [ALWAYS, ({ mails }) => mails.resume().then(() => mails.isPaused())],
    tools: [WITH_WORKER, 'resume', 'pipelines.resume', {}],
  },
};

/** Without a timeout, `result` would give a deploy 30 seconds. */
async function failureOf(subject: Subject): Promise<unknown> {
  return await subject.mails.result(subject.key, { timeoutMs: 0 }).catch((error) => {
    if (error.reason === 'timeout') return failureOf(subject);
    return error.reason ?? Promise.reject(error);
  });
}

/** `changes$` does not say when it has connected, so jobs keep failing until it emits. */
async function nextChange({ mails, key }: Subject): Promise<unknown> {
  const change = firstValueFrom(mails.changes$);
  let hasSettled = false;
  void Promise.allSettled([change]).then(() => (hasSettled = true));
  await eventually(() => mails.start(1, { key }).then(() => hasSettled));
  return await change;
}

interface Place {
  readonly app: App;
  /** It has the rc file by which a command finds that app. */
  readonly cwd: string;
  /** Takes the worker away, unless it is away already. */
  leave?(): Promise<unknown>;
  comeBack?(): Promise<unknown>;
}

async function post({ app, key }: Subject, request: string, params: object): Promise<unknown> {
  const body = JSON.stringify({ pipeline: 'mail', ...params }).replace('KEY', key);
  const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
  const page = app.page({ base: '/', authorize: () => true });
  const response = await page(new Request(`http://localhost/api/${request}`, init));
  if (!response.ok) throw new Error(await response.text());
  return await response.json();
}

async function type({ key }: Subject, command: string, { cwd }: Place): Promise<unknown> {
  const args = ['events', 'runs', ...command.replace('KEY', key).split(' '), 'mail', '--json'];
  const { stdout, stderr, exitCode } = await typeCommand(args, { cwd });
  if (exitCode !== 0) throw new Error(stderr);
  return JSON.parse(stdout);
}

type Tool = readonly [name: string, Cells, call: (subject: Subject, place: Place) => Promise<unknown>];

function* toolsOf(row: Row): Iterable<Tool> {
  yield ['handle', ...row.handle];
  if (row.retryRun) yield ['retryRun', row.retryRun, ({ app, key }) => retryRun(app, 'mail', key).then(() => 1)];
  if (row.tools === undefined) return;
  const [cells, command, request, params] = row.tools;
  yield ['page', cells, (subject) => post(subject, request, params)];
  yield ['command', cells, (subject, place) => type(subject, command, place)];
}

const CALLS = Object.entries(TABLE).flatMap(([name, row]) =>
  Array.from(toolsOf(row), ([tool, cells, call]) => ({
    key: `${name.replace(' ', '-')}.${tool}`,
    cells,
    call,
    gives: row.gives,
  })),
);

let closers: (() => unknown)[] = [];

async function stage(app: App): Promise<void> {
  const [mails, orders] = [runsOf(app, mail), runsOf(app, order)];
  await Promise.all([orders.start(1, { key: 'o' }), ...CALLS.map(({ key }) => mails.start(1, { key }))]);
  await app.catchUp('order');
  await eventually(async () => (await mails.counts()).failed === CALLS.length);
}

function withRcFile(folder: string, config: object): string {
  writeFileSync(join(folder, '.threadkeeperrc.json'), JSON.stringify(config));
  return folder;
}

async function onDataDirectory(worker: (typeof WORKERS)[number]): Promise<Place> {
  const folder = makeTemporaryDirectory('run-backends');
  const [clientPort = 0] = await findFreePorts(1);
  const options = {
    config: { ensemble: { dataDir: join(folder.path, 'data'), clientPort } },
    log() {},
    signals: false,
  };
  const cwd = withRcFile(folder.path, options.config);
  let app = defineApp({ ...options, handlers: [mail, order, other] });
  closers = [() => app.stop(), () => folder.remove()];
  await stage(app);
  if (worker === 'running') return { app, cwd };
  if (worker === 'paused') return { app, cwd, leave: () => app.pause('mail'), comeBack: () => app.resume('mail') };
  await app.stop();
  app = defineApp({ ...options, handlers: [other] });
  await app.start();
  return { app, cwd };
}

/** On a data directory, nearly all calls would wait for an absent worker. */
async function onKafka(): Promise<Place> {
  const site = await openKafkaSite(1);
  closers = [() => site.close()];
  const app = await site.startApp('web', { handlers: [mail, order], pipelines: false });
  const startWorker = () => site.startApp('worker', { handlers: [mail, order] });
  let worker = await startWorker();
  await stage(worker);
  const comeBack = async () => (worker = await startWorker());
  return { app, cwd: withRcFile(site.path, site.optionsOf('web').config), leave: () => worker.stop(), comeBack };
}

/** @returns a `Cell`, or what has happened instead */
async function outcomeOf({ key, call, gives }: (typeof CALLS)[number], place: Place): Promise<string> {
  const refusalIn = (text: string) => Object.entries(REFUSALS).find(([, words]) => words.test(text))?.[0] ?? text;
  try {
    const json = JSON.stringify((await call({ app: place.app, mails: runsOf(place.app, mail), key }, place)) ?? null);
    return gives.test(json) ? 'works' : refusalIn(json);
  } catch (error) {
    return refusalIn(String(error));
  }
}

/** Makes the calls together, so that the worker has to come back only once. */
async function outcomesAfterWait(calls: typeof CALLS, place: Place): Promise<(readonly [string, string])[]> {
  await place.leave?.();
  const mails = runsOf(place.app, mail);
  await mails.start(1);
  let isBack = false;
  const outcomes = calls.map(async (one) => {
    const outcome = await outcomeOf(one, place);
    return [one.key, isBack && outcome === 'works' ? 'waits' : outcome] as const;
  });
  await mails.isPaused();
  isBack = true;
  await place.comeBack?.();
  return await Promise.all(outcomes);
}

t.after.each(async () => {
  for (const close of closers) await close();
});

for (const [column, worker] of WORKERS.entries())
  t(`each call does what the table says if the worker is ${worker}`, async () => {
    const place = await (worker === 'absent' ? onKafka() : onDataDirectory(worker));
    const waiting = CALLS.filter(({ cells }) => cells[column] === 'waits');
    const found = new Map<string, string>();
    for (const one of CALLS.filter((call) => !waiting.includes(call))) {
      await place.leave?.();
      found.set(one.key, await outcomeOf(one, place));
    }
    for (const [key, outcome] of await outcomesAfterWait(waiting, place)) found.set(key, outcome);
    const wrong = CALLS.filter(({ key, cells }) => found.get(key) !== cells[column]);
    assert.equal(
      wrong.map(({ key }) => `${key}: ${found.get(key)}`),
      [],
    );
  });

t.run();
