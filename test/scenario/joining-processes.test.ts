/** A second process of an app joins over `kafka`, while the first has a history and running jobs (E356, E357). */

import { join } from 'node:path';
import { lastValueFrom, toArray } from 'rxjs';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { readStoreEvent } from '../../core/events/state/record-format.ts';
import { definePropagator } from '../../core/hooks/define.ts';
import type { ScannedEvents } from '../../core/hooks/steps.ts';
import { options } from '../../plugins/propagators/kafka/options.ts';
import { openKafkaTopic } from '../../plugins/propagators/kafka/topic.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { type App, defineApp, type Runtime } from '../../runtime/app/index.ts';
import { raceAbort } from '../../runtime/kit/race-abort.ts';
import { collect } from '../support/collect.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePorts } from '../support/free-ports.ts';
import { range } from '../support/handler-rig.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/joining processes');

const PATIENT = { everyMs: 50 };
const directory = makeTemporaryDirectory('joining-processes');
const apps: App[] = [];
/** It takes several records. */
const LARGE = 'x'.repeat(300_000);
const starts: string[] = [];
const aborted: string[] = [];
const lines: string[] = [];
/** Long jobs wait for it. */
let opened: Promise<void>;
let open: () => void;
let server: Runtime;
let brokers: string;
let round = 0;

interface Joining {
  /** Its state topic cannot be read before this. */
  readonly loadsAfter?: Promise<void>;
  readonly adminPort?: number;
  /** Its state topic seems to end with the first such record, as it does for a scan that begins in the middle of a transaction. */
  readonly isLast?: (event: CloudEvent) => boolean;
}

function cutterFor(isLast: Joining['isLast']) {
  let end = Infinity;
  return async function* (chunks: AsyncIterable<ScannedEvents>): AsyncGenerator<ScannedEvents> {
    for await (const chunk of chunks) {
      end = Math.min(end, 1 + (chunk.events.find(({ event }) => isLast?.(event))?.offset ?? Infinity));
      const events = chunk.events.filter(({ offset }) => offset < end);
      yield { ...chunk, events, next: Math.min(end, chunk.next), end: Math.min(end, chunk.end) };
    }
  };
}

function processOf(name: string, { loadsAfter, adminPort, isLast }: Joining = {}) {
  const job = defineJob({
    name: 'work',
    concurrency: 40,
    retry: { attempts: 2, delayMs: 10 },
    async run(_, { key, attempt, signal, write, checkpoint, resumed }) {
      if (key.startsWith('short')) return name;
      starts.push(`${key} in ${name}`);
      if (attempt === 1 && resumed === undefined) {
        write('before');
        await raceAbort(opened, signal).catch((error: unknown) => {
          aborted.push(key);
          throw error;
        });
        write('after');
        await checkpoint(LARGE);
      }
      if (key.startsWith('failing') && attempt === 1) throw new Error('once');
      return `${attempt} ${resumed ?? LARGE}`;
    },
  });
  const use = definePropagator({
    name: 'slow-kafka',
    options,
    async create(chosen, context) {
      const topic = await openKafkaTopic(
        chosen,
        context,
        await unchecked<Required<typeof context>>(context).brokerGroups(),
      );
      const scanFrom = topic.scanFrom?.bind(topic);
      const cut = cutterFor(isLast);
      topic.scanFrom = async (...all) => {
        await loadsAfter;
        const chunks = await scanFrom?.(...all);
        return chunks ? cut(chunks) : null;
      };
      return topic;
    },
  });
  const config = {
    ensemble: { connect: `${server.connectString}/app`, name, adminPort },
    propagator: { use, options: { brokers, partitions: 4 } },
    pipelines: [{ name: 'work', handler: { stopTimeoutMs: 100 } }],
  };
  const cwd = join(directory.path, `${name}-${round}`);
  const log = (level: string, text: string) => void lines.push(`${name} ${level}: ${text}`);
  const app = defineApp({ handlers: [job], config: unchecked(config), cwd, log });
  apps.push(app);
  return { app, runs: runsOf(app, job) };
}

/** The processes that run a round of short jobs, with keys in all partitions. */
async function workersOf({ runs }: ReturnType<typeof processOf>): Promise<string> {
  const keys = range(16, (n) => `short-${++round}-${n}`);
  const results = keys.map((key) => runs.start({}, { key }).then(() => runs.result(key)));
  return [...new Set(await Promise.all(results))].sort().join();
}

/** One for each partition. */
const keysOf = (kind: string) =>
  [0, 1, 2, 3].map(
    (partition) => range(99, (n) => `${kind}-${n}`).find((key) => partitionOfKey(key, 4) === partition) ?? '',
  );

/** Starts these jobs in a first process, and lets a second one take half of the partitions. */
async function joinWhileRunning(keys: readonly string[]) {
  const a = processOf('a');
  await Promise.all(keys.map((key) => a.runs.start({}, { key })));
  await eventually(() => starts.length === keys.length, PATIENT);
  const b = processOf('b');
  await b.app.start();
  await eventually(async () => (await workersOf(a)) === 'a,b', PATIENT);
  return { a, b };
}

/** A diff of the whole result would be unreadable. */
async function expectResult({ runs }: ReturnType<typeof processOf>, key: string, attempt: number): Promise<void> {
  const result = String(await runs.result(key));
  const found = `${key} has ${result.length} characters, and begins with "${result.slice(0, 12)}"`;
  assert.ok(result === `${attempt} ${LARGE}`, [found, ...starts, ...lines].join('\n'));
}

t.before.each(async () => {
  const [kafkaPort = 0] = await findFreePorts(1);
  const ensemble = { inMemory: true, clientPort: 0, replicas: 1, kafkaPort, kafkaInitialRebalanceDelayMs: 0 };
  server = await start({ config: { ensemble }, log() {} });
  brokers = `127.0.0.1:${kafkaPort}`;
  round += 1;
  opened = new Promise((resolve) => (open = resolve));
  starts.length = aborted.length = lines.length = 0;
});

t.after.each(async () => {
  open();
  await Promise.all(apps.splice(0).map((app) => app.stop()));
  await server.close();
});

t.after(() => directory.remove());

t('a new process is not ready, and takes no partition, until it has loaded its keys', async () => {
  const a = processOf('a');
  await workersOf(a);
  const [adminPort = 0] = await findFreePorts(1);
  let load = (): void => {};
  const b = processOf('b', { adminPort, loadsAfter: new Promise((resolve) => (load = resolve)) });
  const readiness = async () => await (await fetch(`http://127.0.0.1:${adminPort}/readyz`)).text();
  let hasStarted = false;
  const started = b.app.start().then(() => (hasStarted = true));
  try {
    const { partitionProblem } = await b.app.statusOf('work');
    assert.match(String(partitionProblem), /takes partitions once it has loaded/);
    assert.is(hasStarted, false);
    // While this thread is busy, the port responds from an earlier report.
    await eventually(async () => (await readiness()) === 'not ok: start: it is loading the keys of work\n');
    assert.is(await workersOf(a), 'a');
    assert.is((await a.app.statusOf('work')).partitions?.own, 4);
  } finally {
    load();
  }
  await started;
  await eventually(async () => (await readiness()) === 'ok\n');
  await eventually(async () => (await workersOf(a)) === 'a,b', PATIENT);
});

t('jobs keep running when their partitions move, with their chunks, checkpoints, failures and results', async () => {
  const [long, failing] = [keysOf('long'), keysOf('failing')];
  const { b } = await joinWhileRunning([...long, ...failing]);
  await eventually(async () => {
    const { running, waiting } = await b.runs.counts();
    return running === 8 && waiting === 0;
  }, PATIENT);
  await eventually(async () => (await collect(b.runs.list({ phase: 'running' }))).length === 8, PATIENT);
  assert.equal(await collect(b.runs.list({ phase: 'waiting' })), []);
  open();
  for (const key of long) {
    await expectResult(b, key, 1);
    const chunks = await lastValueFrom(b.runs.stream(key).pipe(toArray()));
    assert.equal(
      chunks.flatMap((chunk) => (chunk.type === 'data' ? chunk.data : [])),
      ['before', 'after'],
    );
  }
  for (const key of failing) await expectResult(b, key, 2);
  assert.equal(
    [aborted, starts.filter((one) => one.startsWith('long')).sort()],
    [[], long.map((key) => `${key} in a`).sort()],
  );
  assert.is(starts.filter((one) => one.endsWith('in b')).length, 2);
});

t("a process that has read only a part of a job's last transaction still gives its large result", async () => {
  const isLast = (event: CloudEvent): boolean => {
    const record = readStoreEvent(event);
    return record?.type === 'key' && record.key.startsWith('long') && record.text?.includes('result/') === true;
  };
  const [a, b] = [processOf('a'), processOf('b', { isLast })];
  await a.app.start();
  await b.app.start();
  await eventually(async () => (await workersOf(a)) === 'a,b', PATIENT);
  const owners = await Promise.all(
    keysOf('short').map((key) => a.runs.start({}, { key }).then(() => a.runs.result(key))),
  );
  const key = keysOf('long')[owners.indexOf('a')] ?? '';
  open();
  await a.runs.start({}, { key });
  await expectResult(a, key, 1);
  await expectResult(b, key, 1);
});

t('a cancel and an erase reach a job whose partition has moved', async () => {
  const [cancelled, erased] = [keysOf('cancelled'), keysOf('erased')];
  const { b } = await joinWhileRunning([...cancelled, ...erased]);
  for (const key of cancelled) await b.runs.cancel(key);
  await b.app.erase(erased);
  await eventually(async () => aborted.length === 8 && (await b.runs.counts()).cancelled === 4, PATIENT);
  for (const key of erased) assert.is(await b.runs.get(key), undefined);
  assert.is(starts.length, 8);
});

t('when its own process stops, such a job begins again at the new owner, as the same attempt', async () => {
  const long = keysOf('long');
  const { a, b } = await joinWhileRunning(long);
  await a.app.stop();
  await eventually(() => starts.length === 8, PATIENT);
  open();
  for (const key of long) assert.ok((await b.runs.result(key)) === `1 ${LARGE}`);
  assert.equal(aborted.sort(), long.sort());
});

t.run();
