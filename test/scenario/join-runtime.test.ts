/** `joinRuntime` and `start --join`: handovers, owners that die or freeze, and versions that cannot take over. */

import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  statSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { firstValueFrom } from 'rxjs';
import {
  ConfigError,
  type Configuration,
  DirectoryInUseError,
  PluginError,
  RuntimeConnectionError,
  start,
} from 'threadkeeper';
import { definePlugin, fields } from 'threadkeeper/plugin';
import { propertiesOf } from '../../core/kit/properties.ts';
import { JOIN_PROTOCOL } from '../../runtime/app/calls/link/messages.ts';
import { isInForce, readClaim } from '../../runtime/app/data/continuous-backup/claim.ts';
import { openAdminServer } from '../../runtime/ensemble/admin/admin-server.ts';
import { AdminRequests } from '../../runtime/kit/admin/admin-requests.ts';
import { shortPathOf } from '../../runtime/kit/admin/admin-sockets.ts';
import { lockDirectory } from '../../runtime/kit/files/directory-lock.ts';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { type JoinedRuntime, type JoinOptions, joinRuntime } from '../support/join-runtime.ts';
import { testPlugin } from '../support/pipelines.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { runThreadkeeper, startThreadkeeper, ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/join-runtime');
const directory = makeTemporaryDirectory('join-runtime');
const JOINED_PROCESS = fileURLToPath(moduleUrl('../kills/joined-process.ts', import.meta.url));
const NEVER_MS = 3_600_000;
const VISIT = { type: 'visit', partitionkey: 'ada' };
let runs = 0;
let cwd: string;
let dataDir: string;
let lines: string[];
let endings: (() => Promise<unknown>)[];

const failureOf = (promise: Promise<unknown>) => promise.catch((error: unknown) => error);
const roleOf = (runtime: JoinedRuntime) => firstValueFrom(runtime.role$);
const untilOwner = (runtime: JoinedRuntime) => eventually(async () => (await roleOf(runtime)) === 'owner');

function configOf(handler: unknown = testPlugin('counting-handler'), more: object = {}): Configuration {
  return {
    ensemble: { clientPort: 0, replicas: 1, dataDir },
    propagator: 'log',
    topics: { notes: { partitions: 3 }, hints: { propagator: 'memory' } },
    pipelines: [{ name: 'visits', topic: 'visits', handler }],
    ...more,
  } as Configuration;
}

async function joinHere(config = configOf(), options: JoinOptions = {}): Promise<JoinedRuntime> {
  const log = (_: string, line: string): void => void lines.push(line);
  const runtime = await joinRuntime({ config, connectTimeoutMs: NEVER_MS, log, ...options });
  endings.push(() => runtime.stop());
  return runtime;
}

function run(args: readonly string[], main?: string): ThreadkeeperProcess {
  const child = new ThreadkeeperProcess(args, { cwd, ...(main === undefined ? {} : { main }) });
  endings.unshift(() => child.kill9());
  return child;
}

async function joinElsewhere(role: string): Promise<ThreadkeeperProcess> {
  const child = run([], JOINED_PROCESS);
  await eventually(() => child.stdout !== '' || child.stderr.includes('Error'));
  assert.is(child.stdout, `${role}\n`, child.stderr);
  return child;
}

t.before.each(() => {
  cwd = join(directory.path, String(runs++));
  dataDir = join(cwd, 'data');
  [lines, endings] = [[], []];
  mkdirSync(cwd);
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(configOf()));
});

t.after.each(async () => {
  for (const end of endings) await end();
});

t.after(() => directory.remove());

t('a takeover starts no thread, because the guest has them ready', async () => {
  const [owner, guest] = [await joinHere(), await joinHere()];
  let started = 0;
  const count = (): void => void started++;
  process.on('worker', count);
  endings.push(async () => process.off('worker', count));
  await owner.stop();
  await guest.request('visits', VISIT);
  assert.is(started, 0);
});

t('after a takeover, handlers see the environment variables that were set while the guest waited', async () => {
  const file = join(cwd, 'handler.mjs');
  writeFileSync(
    file,
    `import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
     export default defineHandler({ name: 'env', create: () => ({ handle: () => ({ reply: process.env.SET_LATER }) }) });`,
  );
  const [owner, guest] = [await joinHere(configOf(file)), await joinHere(configOf(file))];
  process.env.SET_LATER = 'yes';
  endings.push(async () => delete process.env.SET_LATER);
  await owner.stop();
  assert.is(await guest.request('visits', VISIT), 'yes');
});

t('the newest guest takes over with its own code, in a directory whose path is too long for a socket', async () => {
  dataDir = join(cwd, 'long'.repeat(30));
  const version = (reply: number) => joinHere(configOf(() => ({ reply })));
  const [first, second, third] = [await version(1), await version(2), await version(3)];
  assert.equal(await Promise.all([first, second, third].map(roleOf)), ['owner', 'guest', 'guest']);
  assert.is(statSync(join(dataDir, '.join')).mode & 0o777, 0o700);
  assert.is(await third.request('visits', VISIT), 1);
  const last = first.request('visits', VISIT);
  assert.is(await first.stop(), true);
  assert.ok([1, 3].includes(Number(await last)));
  assert.is(await second.request('visits', VISIT), 3);
  await third.stop();
  assert.is(await second.request('visits', VISIT), 2);
  await untilOwner(second);
});

t('calls reach the owner of a long path after the temp folder was cleaned', async () => {
  dataDir = join(cwd, 'long'.repeat(30));
  const owner = await joinHere(configOf(), { connectTimeoutMs: 10_000 });
  unlinkSync(shortPathOf(realpathSync(join(dataDir, '.join'))));
  assert.is(await owner.request('visits', VISIT), 1);
});

t('of processes that join at once with fixed ports, one is the owner', async () => {
  const ensemble = { clientPort: await findFreePortRun(1), replicas: 1, dataDir };
  const all = await Promise.all([1, 2, 3].map(() => joinHere(configOf(undefined, { ensemble }))));
  assert.equal((await Promise.all(all.map(roleOf))).sort(), ['guest', 'guest', 'owner']);
});

t(
  'through kills and stops of the owner, each request and publish takes effect once, and observables have no gap',
  async () => {
    let owner = await joinElsewhere('owner');
    const guest = await joinHere();
    const [seen, gaps]: [string[], string[]] = [[], []];
    guest
      .events('notes', { onGap: ({ reason }) => gaps.push(reason) })
      .subscribe(({ data }) => seen.push(String(data)));
    let [sent, isOver] = [0, false];
    const published: string[] = [];
    const ask = async (partitionkey: string): Promise<void> => {
      for (let count = 1; !isOver; count += 1, sent += 1)
        assert.is(await guest.request('visits', { type: 'visit', partitionkey }, { timeoutMs: NEVER_MS }), count);
    };
    const publish = async (name: string): Promise<void> => {
      for (let count = 1; !isOver; count += 1) {
        const some = ['a', 'b', 'c'].map((part) => `${name}-${count}-${part}`);
        await guest.publish(
          'notes',
          some.map((data) => ({ type: 'note', data })),
        );
        published.push(...some);
      }
    };
    const callers = Promise.all([...['ada', 'bob', 'cy', 'di'].map(ask), ...['x', 'y'].map(publish)]);
    callers.catch(() => (isOver = true));
    const untilMore = (before = sent) => eventually(() => isOver || sent > before + 20);
    try {
      for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
        const next = await joinElsewhere('guest');
        await untilMore();
        assert.is(await owner.signal(signal), signal === 'SIGTERM' ? 0 : null);
        await eventually(() => next.stdout.includes('owner'));
        owner = next;
      }
      await owner.kill9();
      await untilOwner(guest);
      await untilMore();
    } finally {
      isOver = true;
    }
    await callers;
    await eventually(() => new Set(seen).size >= published.length);
    assert.equal([seen.sort(), gaps], [published.sort(), []]);
  },
);

/** Posts to the owner's socket as a guest would. */
async function post(name: string, body: object, protocol = JOIN_PROTOCOL): Promise<unknown> {
  const headers = { 'content-type': 'application/json', 'threadkeeper-join': protocol };
  const sent = request({
    socketPath: join(dataDir, '.join/owner'),
    path: `/api/${name}`,
    method: 'POST',
    headers,
    agent: false,
  });
  const [response] = await once(sent.end(JSON.stringify(body)), 'response');
  return JSON.parse(await text(response));
}

t(
  'a repeated publish stores only the events that are missing, and is refused where the topic cannot tell',
  async () => {
    const runtime = await joinHere();
    const note = (id: string, time = '2030-01-01T00:00:00.000Z') => ({
      type: 'note',
      id,
      time,
      data: id,
      partitionkey: 'k',
    });
    const seen: unknown[] = [];
    runtime.events('notes').subscribe(({ data }) => seen.push(data));
    const firstSentMs = Date.now();
    await runtime.publish('notes', [note('stored'), note('reused')]);
    const calls = [[note('stored'), note('missing')], [note('reused', '2030-01-01T00:00:01.000Z')]];
    assert.equal(await post('runtime.publish', { topic: 'notes', calls, firstSentMs }), [{}, {}]);
    await eventually(() => seen.length >= 4);
    assert.equal(seen, ['stored', 'reused', 'missing', 'reused']);
    assert.is(await post('runtime.publish', { topic: 'hints', calls, firstSentMs }), null);
    // A plain record is stored without its id.
    const record = { topic: '', partition: -1, offset: -1, timeMs: null, key: null, value: null, headers: [] };
    const mixed = { topic: 'notes', calls: [[note('plain')], [note('stored')]], records: [[record], null] };
    assert.equal(await post('runtime.publish', { ...mixed, firstSentMs }), [null, {}]);
  },
);

t('a write that cannot be repeated rejects with applied unknown when the owner dies under it', async () => {
  // The handler ends its process before the full topic has taken the whole publish.
  writeFileSync(
    join(cwd, 'dying.mjs'),
    `import { defineHandler } from '${import.meta.resolve('threadkeeper/plugin')}';
    export default defineHandler({ name: 'dying', create: () => ({ handle() { process.kill(process.pid, 'SIGKILL'); } }) });`,
  );
  const topics = { visits: { propagator: { use: 'memory', options: { capacity: 1 } } } };
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(configOf('./dying.mjs', { topics })));
  await joinElsewhere('owner');
  const guest = await joinHere(configOf(() => {}, { topics }));
  const failure = await failureOf(
    guest.publish(
      'visits',
      Array.from({ length: 5000 }, () => VISIT),
    ),
  );
  assert.instance(failure, RuntimeConnectionError);
  assert.is(propertiesOf(failure).applied, 'unknown');
});

t('a running handler can call the runtime that it has joined while that stops', async () => {
  let release = (): void => {};
  const held = new Promise<void>((resolve) => (release = resolve));
  const outcomes: unknown[] = [];
  const calling = async () => {
    outcomes.push('started');
    await held;
    await owner.publish('hints', { type: 'hint' });
    await owner.setState('visits', 'ada', { state: 10 });
    outcomes.push(await owner.cancel('visits', { key: 'bob' }), await owner.request('visits', VISIT));
  };
  const pipelines = [
    { name: 'visits', topic: 'visits', handler: testPlugin('counting-handler') },
    { name: 'calls', topic: 'calls', handler: calling },
  ];
  const owner = await joinHere(configOf(undefined, { pipelines }));
  await owner.publish('calls', { type: 'call' });
  await eventually(() => outcomes.length > 0);
  const stopping = owner.stop();
  const probe = { pipeline: 'visits', key: 'nobody' };
  await eventually(async () => propertiesOf(await post('runtime.cancel', probe)).isStopping === true);
  release();
  assert.equal([await stopping, outcomes], [true, ['started', 0, 11]]);
});

t('a guest with a wrong configuration or a broken plugin is refused, and the owner continues', async () => {
  const owner = await joinHere(configOf(undefined, { strict: true }));
  await owner.request('visits', VISIT);
  writeFileSync(join(cwd, 'broken.mjs'), "throw new Error('a bad version');");
  assert.instance(await failureOf(joinHere(configOf(join(cwd, 'broken.mjs')))), PluginError);
  assert.instance(await failureOf(joinHere(configOf('no-such-handler'))), ConfigError);
  const pipelines = [{ name: 'renamed', topic: 'visits', handler: testPlugin('counting-handler') }];
  const refusal = await failureOf(joinHere(configOf(undefined, { strict: true, pipelines })));
  assert.instance(refusal, ConfigError);
  assert.match(String(refusal), 'formerly');
  assert.equal(
    readdirSync(join(dataDir, '.join')).filter((name) => name.startsWith('guest')),
    [],
  );
  assert.is(await owner.request('visits', VISIT), 2);
});

t('a guest that names more partitions than a topic has is refused before the takeover', async () => {
  await joinHere();
  const refusal = await failureOf(joinHere(configOf(undefined, { topics: { notes: { partitions: 4 } } })));
  assert.instance(refusal, ConfigError);
  assert.match(String(refusal), 'threadkeeper events grow notes --partitions 4');
});

t('a guest whose replicas or dataLogDir do not fit the files is refused before the takeover', async () => {
  await (await joinHere()).request('visits', VISIT);
  const refusalOf = async (change: object) =>
    String(await failureOf(joinHere(configOf(undefined, { ensemble: { ...configOf().ensemble, ...change } }))));
  assert.match(await refusalOf({ replicas: 3 }), 'it holds a single server, not an ensemble');
  assert.match(await refusalOf({ dataLogDir: join(cwd, 'logs') }), 'txn logs belong in');
});

t('a guest with an incompatible schema is refused, and one with a compatible schema registers nothing', async () => {
  const requiring = (...required: string[]) =>
    configOf(undefined, { schemas: { visits: { schema: { type: 'object', required } } } });
  await joinHere(requiring('page'));
  const refusal = await failureOf(joinHere(requiring('page', 'user')));
  assert.instance(refusal, ConfigError);
  assert.match(String(refusal), 'not compatible with version 1');
  await joinHere(requiring());
  assert.is(await roleOf(await joinHere(requiring('page'))), 'guest');
});

t('a guest can bring the first schema, and can join an owner with a very large one', async () => {
  const config = configOf(undefined, { schemas: { visits: { schema: { description: 'x'.repeat(70_000) } } } });
  const [owner, guest] = [await joinHere(), await joinHere(config)];
  await owner.stop();
  await untilOwner(guest);
  assert.is(await roleOf(await joinHere(config)), 'guest');
});

t('after a failed takeover the next guest gets the turn, and the failed one tries again when it is alone', async () => {
  let isBroken = true;
  const fragile = definePlugin({
    name: 'fragile',
    options: fields({}),
    apply({ hooks }) {
      hooks.start.tap(() => {
        if (isBroken) throw new Error('no database');
      });
    },
  });
  const [owner, good, bad] = [
    await joinHere(),
    await joinHere(),
    await joinHere(configOf(undefined, { plugins: [fragile] })),
  ];
  await owner.stop();
  assert.is(await bad.request('visits', VISIT), 1);
  await untilOwner(good);
  assert.match(lines.join('\n'), /cannot take over data directory .*no database/);
  isBroken = false;
  await good.stop();
  assert.is(await bad.request('visits', VISIT), 2);
  await untilOwner(bad);
});

t('a frozen owner keeps the directory even if its lock looks stale, and a frozen guest loses its turn', async () => {
  const owner = await joinElsewhere('owner');
  const guest = await joinHere(configOf(), { connectTimeoutMs: 100 });
  const newest = await joinElsewhere('guest');
  owner.freeze();
  // As if the owner were in another container, and had been frozen for long.
  const lock = join(dataDir, 'threadkeeper.lock.1');
  writeFileSync(lock, JSON.stringify({ ...JSON.parse(await readFile(lock, 'utf8')), namespace: 'another' }));
  for (const path of [lock, join(dataDir, 'threadkeeper.lock.alive.1')]) utimesSync(path, 0, 0);
  const failure = await failureOf(guest.stateOf('visits', 'ada'));
  assert.instance(failure, RuntimeConnectionError);
  assert.match(String(failure), 'does not respond');
  assert.equal([await roleOf(guest), newest.stdout], ['guest', 'guest\n']);
  newest.freeze();
  await owner.kill9();
  await untilOwner(guest);
});

t('a guest with an incompatible version gets an error that says so', async () => {
  const owner = await joinHere();
  assert.match(JSON.stringify(await post('runtime.hello', {}, '1')), 'incompatible versions');
  await owner.stop();
  // An owner from before `joinRuntime`: it has the lock, and a control socket that knows no guests.
  const lock = lockDirectory(dataDir, { onLost: () => {}, now: Date.now });
  const control = await openAdminServer({ port: 1, host: 'old' }, async () => ({
    requests: new AdminRequests([]),
    host: null,
  }));
  endings.push(() => control.close().then(lock.release));
  assert.match(String(await failureOf(joinHere())), `incompatible versions: process ${process.pid}`);
});

t('start on a directory in use names defineApp, also when its ports are taken, and guests can join it', async () => {
  const config = configOf(undefined, { ensemble: { clientPort: await findFreePortRun(1), replicas: 1, dataDir } });
  const first = await start({ config });
  endings.push(() => first.stop());
  const failure = await failureOf(start({ config }));
  assert.instance(failure, DirectoryInUseError);
  assert.match(String(failure), /data directory .* is in use by .*defineApp/);
  assert.not.ok(existsSync(join(dataDir, '.join')));
  const guest = await joinHere(config);
  assert.is(await guest.request('visits', VISIT), 1);
  await first.stop();
  assert.is(await guest.request('visits', VISIT), 2);
});

t('a takeover continues the backup, and the last stop sends what a new disk needs', async () => {
  const backup = { to: join(cwd, 'backup'), everyMs: NEVER_MS };
  const config = () => configOf(undefined, { ensemble: { clientPort: 0, replicas: 1, dataDir, backup } });
  const [owner, guest] = [await joinHere(config()), await joinHere(config())];
  assert.is(await guest.request('visits', VISIT), 1);
  await owner.stop();
  assert.is(await guest.request('visits', VISIT), 2);
  await guest.stop();
  dataDir = join(cwd, 'new-disk');
  assert.is(await (await joinHere(config())).request('visits', VISIT), 3);
});

t('a guest whose backup could not work is refused before it gets a turn', async () => {
  const config = (backup: object) => configOf(undefined, { ensemble: { clientPort: 0, replicas: 1, dataDir, backup } });
  await joinHere(config({ to: join(cwd, 'backup') }));
  const bucket = config({ to: 's3://bucket/shop', endpoint: 'http://127.0.0.1:1' });
  await assert.rejects(() => joinHere(bucket, { env: {} }), /set AWS_ACCESS_KEY_ID/);
  await assert.rejects(() => joinHere(config({ to: join(cwd, 'unmounted/backup') })), /mount or create it/);
});

t('a guest takes over during an outage of the backup, also if the signal of its join has aborted since', async () => {
  mkdirSync(join(cwd, 'share'));
  const backup = { to: join(cwd, 'share/backup'), everyMs: 100, leaseMs: 1000 };
  const config = configOf(undefined, { ensemble: { clientPort: 0, replicas: 1, dataDir, backup } });
  const joining = new AbortController();
  const [owner, guest] = [await joinHere(config), await joinHere(config, { signal: joining.signal })];
  joining.abort();
  await eventually(() => readClaim(dataDir, backup.to).safeAtMs !== null);
  renameSync(join(cwd, 'share'), join(cwd, 'unmounted'));
  await eventually(() => !isInForce(readClaim(dataDir, backup.to)));
  await owner.stop();
  await eventually(async () => (await roleOf(guest)) === 'owner' || lines.join().includes('cannot take over'));
  assert.is(await roleOf(guest), 'owner', lines.join('\n'));
});

t('after a kill, a guest continues the backup under the same lease, and a waiting run outlives the disk', async () => {
  writeFileSync(
    join(cwd, 'order.mjs'),
    `import { defineWorkflow } from '${import.meta.resolve('threadkeeper/workflow')}';
    export default defineWorkflow({ name: 'order', startOn: 'placed', async run(_event, { step, waitFor }) {
      return [await step('charge', () => process.pid), (await waitFor('paid')).data, (await waitFor('approved')).data];
    } });`,
  );
  // A guest that waited for this lease would never take over.
  const backup = { to: join(cwd, 'backup'), everyMs: 100, leaseMs: NEVER_MS };
  const config = (names: object) =>
    configOf(undefined, {
      strict: true,
      ensemble: { clientPort: 0, replicas: 1, dataDir, backup },
      pipelines: [{ ...names, topic: 'orders', handler: join(cwd, 'order.mjs') }],
    });
  const event = (type: string) => ({ type, id: type, partitionkey: 'ada', data: type });
  writeFileSync(join(cwd, '.threadkeeperrc.json'), JSON.stringify(config({ name: 'orders' })));
  const owner = await joinElsewhere('owner');
  const guest = await joinHere(config({ name: 'purchases', formerly: 'orders' }));
  await guest.publish('orders', event('placed'));
  const pid = await eventually(
    async () =>
      unchecked<{ steps?: [{ result?: number }] } | undefined>(await guest.stateOf('orders', 'ada'))?.steps?.[0].result,
  );
  await owner.kill9();
  await guest.request('orders', event('paid'), { timeoutMs: NEVER_MS });
  await guest.stop();

  dataDir = join(cwd, 'new-disk');
  const restored = await joinHere(config({ name: 'purchases' }));
  await restored.publish('orders', event('approved'));
  assert.equal(await restored.request('orders', event('placed')), [pid, 'paid', 'approved']);
  assert.is.not(pid, process.pid);
});

t('requests that travel together get their own replies, errors and timeouts, and none waits for another', async () => {
  let release = (): void => {};
  const held = new Promise<void>((resolve) => (release = resolve));
  const use = async ({ data }: { data?: unknown }) => ({ reply: data === 'slow' ? await held.then(() => data) : data });
  const runtime = await joinHere(configOf({ use, concurrency: 8, timeoutMs: NEVER_MS }));
  const ask = (data: unknown, options = {}) =>
    runtime.request('visits', { type: 'visit', partitionkey: String(data), data }, { timeoutMs: NEVER_MS, ...options });
  const [slow, late] = [ask('slow'), failureOf(ask('slow', { timeoutMs: 50 }))];
  const wrong = failureOf(ask('wrong', { pipeline: 7 }));
  const numbers = Array.from({ length: 300 }, (_, index) => index);
  assert.equal(await Promise.all(numbers.map((number) => ask(number))), numbers);
  assert.instance(await wrong, TypeError);
  assert.is(propertiesOf(await late).reason, 'timeout');
  release();
  assert.is(await slow, 'slow');
});

t('in memory, a process is always its own owner', async () => {
  const runtime = await joinHere(configOf(undefined, { ensemble: { clientPort: 0, replicas: 1, inMemory: true } }));
  assert.equal([await roleOf(runtime), await runtime.request('visits', VISIT)], ['owner', 1]);
});

t('start --join waits, is ready when the old process leaves, and exits at once with a broken plugin', async () => {
  const old = await startThreadkeeper([], { cwd });
  endings.push(() => old.kill9());
  const [next, leaving] = [run(['start', '--join']), run(['start', '--join'])];
  await eventually(() => [next, leaving].every(({ stdout }) => stdout === `joined dataDir=${dataDir}\n`));
  assert.is(await leaving.signal('SIGTERM'), 0);
  writeFileSync(join(cwd, 'broken.mjs'), "throw new Error('a bad version');");
  writeFileSync(join(cwd, 'bad.json'), JSON.stringify(configOf('./broken.mjs')));
  const bad = await runThreadkeeper(['start', '--join', 'bad.json'], { cwd });
  assert.equal([bad.exitCode, bad.stderr.includes('a bad version')], [4, true]);
  assert.is(next.isReady, false);
  assert.is(await old.signal('SIGTERM'), 0);
  await eventually(() => next.isReady);
  assert.is(await next.signal('SIGTERM'), 0);
});

t.run();
