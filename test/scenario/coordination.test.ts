/** Coordination in each role, with real replicas and sockets: who may do what, and what a stop and a takeover do. */

import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { BehaviorSubject, firstValueFrom } from 'rxjs';
import { defineHandler } from '../../core/hooks/index.ts';
import { defineJob, runsOf } from '../../plugins/workflow/index.ts';
import { connectRuntime } from '../../runtime/app/client.ts';
import { HISTORY_PATH } from '../../runtime/app/config/live/config-history.ts';
import { type App, type AppConfiguration, defineApp, type Runtime } from '../../runtime/app/index.ts';
import { createMissing } from '../../runtime/client/recipes/parents.ts';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { untilAborted } from '../../runtime/kit/race-abort.ts';
import { eventually } from '../support/eventually.ts';
import { findFreePortRun } from '../support/free-ports.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { sale } from './flag-reader.ts';

type Ensemble = NonNullable<AppConfiguration['ensemble']>;
type Caller = Pick<App, 'get' | 'set' | 'watch' | 'lock' | 'leader' | 'members' | 'status' | 'close'> &
  Pick<App | Runtime, 'client'>;

/** No session expires during a test, so whatever waits for that fails. */
const BASE = { replicas: 1, clientPort: null, minSessionTimeoutMs: 600_000, maxSessionTimeoutMs: 600_000 };
const FLAG_READER = moduleUrl('./flag-reader.ts', import.meta.url).href;
const password = 'secret';

const t = suite('scenario/coordination');
const ended: (() => unknown)[] = [];
const lines: string[] = [];
const log = (_: string, text: string): void => void lines.push(text);
t.after.each(async () => {
  for (const end of ended.splice(0).reverse()) await end();
  lines.length = 0;
});

function closed<One extends { close(): Promise<void> }>(one: One): One {
  ended.push(() => one.close());
  return one;
}

function newDataDir(): string {
  const directory = makeTemporaryDirectory('coordination');
  ended.push(directory.remove);
  return join(directory.path, 'data');
}

async function started(ensemble: Ensemble, config: object = {}): Promise<{ runtime: Runtime; url: string }> {
  let url = '';
  const onReady = ({ page }: { readonly page: string | null }): void => {
    url = page ?? '';
  };
  const runtime = closed(await start({ config: { ...config, ensemble }, log, onReady }));
  return { runtime, url };
}

async function joined(dataDir: string, config: object = {}) {
  return closed(await joinRuntime({ config: { ...config, ensemble: { ...BASE, dataDir } }, log }));
}

function app(options: Parameters<typeof defineApp>[0]): App {
  return closed(defineApp({ ...options, log, signals: false }));
}

function valuesOf<Value>(source: { subscribe(next: (value: Value) => void): unknown }): Value[] {
  const values: Value[] = [];
  source.subscribe((value) => values.push(value));
  return values;
}

/** Each gives two callers of one ensemble. The first one can close without the second. */
const ROLES: Readonly<Record<string, () => Promise<readonly [Caller, Caller]>>> = {
  async 'connectRuntime beside start'() {
    const { runtime, url } = await started({ ...BASE, inMemory: true, ui: { port: 0, password } });
    return [closed(await connectRuntime(url, { password, log })), runtime];
  },
  async 'a guest beside an app that owns the data'() {
    const dataDir = newDataDir();
    const owner = app({ config: { ensemble: { ...BASE, dataDir } } });
    await owner.start();
    return [await joined(dataDir), owner];
  },
  async 'an owner whose guest takes over'() {
    const dataDir = newDataDir();
    return [await joined(dataDir), await joined(dataDir)];
  },
  async 'a remote app beside a worker that logs in to an external ensemble'() {
    const servers = {
      ...BASE,
      inMemory: true,
      clientPort: 0,
      saslUsers: { app: 'pw' },
      sessionRequireClientSasl: true,
    };
    const { runtime } = await started(servers);
    const port = await findFreePortRun(1);
    const connectAuth = { sasl: 'app:pw', digest: 'app:pw' };
    const ensemble = { connect: `${runtime.connectString}/shop`, connectAuth, ui: { port, password } };
    const worker = app({ config: { ensemble }, cwd: dirname(newDataDir()) });
    await worker.start();
    const remote = app({ remote: { url: `http://127.0.0.1:${port}`, password } });
    const identities = await (await remote.client()).whoAmI();
    assert.equal(identities.map(({ scheme }) => scheme).sort(), ['digest', 'ip', 'sasl']);
    return [remote, worker];
  },
};

for (const [role, open] of Object.entries(ROLES)) {
  t(`${role}: they share values, locks, an election and a group, which a stop leaves at once`, async () => {
    const [one, other] = await open();
    const both = [one, other];
    const watched = valuesOf(other.watch(sale));
    await one.set(sale, { percent: 10 });
    assert.equal(await other.get(sale), { percent: 10 });
    const increments = [...both, ...both].map((caller) =>
      caller.set(sale, ({ percent }) => ({ percent: percent + 1 })),
    );
    assert.equal((await Promise.all(increments)).map(({ percent }) => percent).sort(), [11, 12, 13, 14]);
    const { data, stat } = await firstValueFrom(one.watch(sale.path));
    assert.equal([data?.toString(), stat?.version], ['{"percent":14}', 4]);

    const tokens: number[] = [];
    const client = await one.client();
    const turns = [...both, ...both].map((caller) =>
      caller.lock('/locks/report', async ({ token }) => {
        await client.create('/inside');
        tokens.push(token.zxid);
        await client.multi([token.check(), { type: 'delete', path: '/inside' }]);
      }),
    );
    await Promise.all(turns);
    assert.equal(
      tokens,
      [...new Set(tokens)].sort((a, b) => a - b),
    );

    const first = valuesOf(one.leader('/leaders/poller'));
    await eventually(() => first.at(-1));
    const second = valuesOf(other.leader('/leaders/poller'));
    const own$ = new BehaviorSubject({ name: 'early' });
    one.members('/members', { as: own$ }).subscribe();
    const lists = valuesOf(other.members('/members', { as: { name: 'other' } }));
    const names = () =>
      `${lists
        .at(-1)
        ?.map(({ data }) => data.name)
        .sort()}`;
    await eventually(() => names() === 'early,other');
    const joined = lists.length - 1;
    for (let count = 0; count < 100; count += 1) own$.next({ name: `passing ${count}` });
    own$.next({ name: 'one' });
    await eventually(() => names() === 'one,other');
    assert.is(
      new Set(lists.slice(joined).map((list) => list.map(({ id }) => id).join())).size,
      1,
      'nobody left or joined',
    );
    await client.create('/ephemeral', null, { mode: 'ephemeral' });
    assert.equal(second, [false]);

    await one.close();
    assert.equal([first, client.state], [[false, true, false], 'closed']);
    await eventually(() => second.at(-1) === true && names() === 'other');
    assert.is(await other.get('/ephemeral'), null);
    await other.set(sale, { percent: 50 });
    await eventually(() => watched.at(-1)?.percent === 50);
  });
}

t('a guest keeps its lock and its leadership while it takes over, and a remote process through a restart', async () => {
  const [dataDir, port] = [newDataDir(), await findFreePortRun(1)];
  const config = { ensemble: { ...BASE, dataDir, ui: { port, password } } };
  const owner = closed(await joinRuntime({ config, log }));
  const guest = closed(await joinRuntime({ config, log }));
  const remote = app({ remote: { url: `http://127.0.0.1:${port}`, password } });
  const leads = [valuesOf(guest.leader('/leaders/a')), valuesOf(remote.leader('/leaders/b'))];
  await eventually(() => leads.every((values) => values.at(-1)));
  const client = await remote.client();
  await remote.lock('/locks/b', () =>
    guest.lock('/locks/a', async ({ token, signal }) => {
      await owner.stop();
      await eventually(() => client.multi([token.check()]));
      assert.not.ok(signal.aborted);
    }),
  );
  assert.equal(leads, [
    [false, true],
    [false, true],
  ]);
});

t('a guest that stops while no process owns the data leaves its session for the next start to end', async () => {
  const dataDir = newDataDir();
  const [owner, guest] = [await joined(dataDir), await joined(dataDir)];
  const client = await guest.client();
  let stopping: Promise<boolean> | undefined;
  await guest
    .lock('/lock', async () => {
      await client.create('/ephemeral', null, { mode: 'ephemeral' });
      stopping = guest.stop();
      await owner.stop();
      await eventually(() => client.state === 'suspended');
    })
    .catch((error: unknown) => assert.unreachable(String(error)));
  await stopping;
  const next = await joined(dataDir);
  assert.is(await next.lock('/lock', () => 'free'), 'free');
  await eventually(async () => (await next.get('/ephemeral')) === null);
});

t(
  'a stop aborts the work of a lock, serves its calls, keeps the lock until it ends, and rejects waiting calls',
  async () => {
    const dataDir = newDataDir();
    const [owner, guest] = [await joined(dataDir), await joined(dataDir)];
    const order: string[] = [];
    const held = owner.lock('/lock', async ({ signal }) => {
      order.push('entered');
      await untilAborted(signal);
      await owner.set('/progress', 'saved');
      await assert.rejects(
        guest.lock('/lock', () => {}, { timeoutMs: 0 }),
        /lock \/lock was not free/,
      );
      return order.push('cleaned up');
    });
    await eventually(() => order.length === 1);
    const waiting = assert.rejects(
      owner.lock('/lock', () => order.push('too late')),
      /the app is stopping/,
    );
    const next = guest.lock('/lock', () => order.push('next'));
    assert.is(await owner.stop(), true);
    await Promise.all([held, waiting, next]);
    assert.equal([order, await guest.get('/progress')], [['entered', 'cleaned up', 'next'], 'saved']);
  },
);

t('work that outlasts stopTimeoutMs loses its lock, and the stop, the log and the call say so', async () => {
  const dataDir = newDataDir();
  const config = { pipelines: [{ name: 'p', topic: 'p', handler: { use: 'log', threads: 0, stopTimeoutMs: 20 } }] };
  const [owner, guest] = [await joined(dataDir, config), await joined(dataDir, config)];
  const work = new AbortController();
  let isInside = false;
  const held = guest.lock('/lock', () => {
    isInside = true;
    return untilAborted(work.signal);
  });
  await eventually(() => isInside);
  assert.is(await guest.stop(), false);
  assert.is(await owner.lock('/lock', () => 'free'), 'free');
  work.abort();
  await assert.rejects(held, /is no longer held/);
  assert.ok(lines.some((line) => line.includes('the work of lock /lock did not end within 20 ms')));
});

t('a handler that a stop waits for can still take a lock and set a value', async () => {
  const dataDir = newDataDir();
  const stopped = new AbortController();
  let isInside = false;
  const handle = async () => {
    isInside = true;
    await untilAborted(stopped.signal);
    return { reply: await own.lock('/lock', async ({ signal }) => await own.set('/aborted', `${signal.aborted}`)) };
  };
  const late = defineHandler({ name: 'late', create: () => ({ handle }) });
  const own: App = app({ handlers: [late], config: { ensemble: { ...BASE, dataDir } } });
  own.leader('/leader').subscribe({ complete: () => stopped.abort() });
  const reply = own.request('late', { type: 'work' });
  await eventually(() => isInside);
  assert.equal([await own.stop(), await reply], [true, 'false']);
});

t("a job whose lock a stop aborts uses no attempt, also if the work rejects with Node.js's AbortError", async () => {
  let holds = 0;
  const report = defineJob({
    name: 'report',
    retry: { attempts: 1 },
    run: (): Promise<string> =>
      worker.lock('/lock', ({ signal }) => pause(++holds === 1 ? 600_000 : 0, 'written', { signal })),
  });
  const worker = app({ handlers: [report], config: { ensemble: { ...BASE, dataDir: newDataDir() } } });
  await runsOf(worker, report).start(null, { key: 'may' });
  await eventually(() => holds === 1);
  await worker.stop();
  await worker.start();
  assert.is(await runsOf(worker, report).result('may'), 'written');
});

t('a lock whose znode is removed aborts, and the next call of that process waits for its work', async () => {
  const { runtime } = await started({ ...BASE, inMemory: true });
  const client = runtime.client();
  const order: string[] = [];
  let next: Promise<unknown> | undefined;
  const lost = runtime.lock('/lock', async ({ signal, token }) => {
    await client.delete(token.path);
    await untilAborted(signal);
    next = runtime.lock('/lock', () => order.push('next'));
    await eventually(async () => (await client.getChildren('/lock')).children.length === 1);
    // By then, the next call has seen that it is first in line.
    await runtime.lock('/other', () => order.push('lost'));
  });
  await assert.rejects(lost, /no longer held: another client removed its znode/);
  await next;
  assert.equal(order, ['lost', 'next']);
});

t('without a password a remote caller gets no session, and a read-only one changes nothing', async () => {
  const remoteOf = async (ui: { password?: string; readOnly?: boolean }) => {
    const { url } = await started(
      { ...BASE, inMemory: true, ui: { port: 0, ...ui } },
      { znodes: { [sale.path]: '{' } },
    );
    return { url, remote: closed(await connectRuntime(url, { password: ui.password, log })) };
  };
  const [open, readOnly] = [await remoteOf({}), await remoteOf({ password, readOnly: true })];
  for (const [{ url, remote }, why] of [
    [open, /set ensemble.ui.password/],
    [readOnly, /read-only/],
  ] as const) {
    assert.equal([await remote.get(sale), await firstValueFrom(remote.watch(sale))], [{ percent: 0 }, { percent: 0 }]);
    await assert.rejects(
      remote.lock('/lock', () => {}),
      why,
    );
    await assert.rejects(remote.client(), why);
    await assert.rejects(firstValueFrom(remote.members('/group')), why);
    const headers = { 'content-type': 'application/json', authorization: `Bearer ${password}` };
    const response = await fetch(`${url}api/runtime.connect`, { method: 'POST', headers, body: '{}' });
    assert.equal([response.status, why.test(await response.text())], [403, true]);
  }
  await open.remote.set(sale, { percent: 1 });
  await assert.rejects(readOnly.remote.set(sale, { percent: 1 }), /read-only/);
  assert.is((await readOnly.remote.status()).invalidZnodes, undefined);
  const stranger = app({ remote: { url: readOnly.url, password: 'wrong' } });
  await assert.rejects(stranger.get(sale), /the password is wrong/);
});

t('get and watch hide the secrets that an earlier release has stored, as the page does', async () => {
  const { runtime, url } = await started({ ...BASE, inMemory: true, ui: { port: 0 } });
  const client = runtime.client();
  const path = `${HISTORY_PATH}/1000`;
  await createMissing(client, path, { data: () => JSON.stringify({ config: { password: 'hunter2' } }) });
  const remote = closed(await connectRuntime(url, { log }));
  for (const text of [await remote.get(path), (await firstValueFrom(remote.watch(path))).data])
    assert.equal([`${text}`.includes('password'), `${text}`.includes('hunter2')], [true, false]);
});

t('status shows an invalid value that only a guest reads, also after a takeover, until it is corrected', async () => {
  const dataDir = newDataDir();
  const [owner, guest] = [await joined(dataDir), await joined(dataDir)];
  const invalid = async () => (await guest.status()).invalidZnodes?.map(({ path }) => path).join();
  const seen = valuesOf(guest.watch(sale));
  await eventually(() => seen.length === 1);
  await owner.set(sale.path, '{"percent": "ten"}');
  await eventually(async () => (await invalid()) === sale.path);
  await owner.stop();
  await eventually(async () => (await invalid()) === sale.path);
  await guest.set(sale, { percent: 10 });
  assert.is(await invalid(), undefined);
  await eventually(() => seen.length === 2);
  assert.equal(seen, [{ percent: 0 }, { percent: 10 }]);
});

t('the next process and its threads start with the last good value', async () => {
  const ensemble = { ...BASE, dataDir: newDataDir() };
  const { runtime: first } = await started(ensemble);
  const value = await first.set(sale, { percent: 20 });
  await first.set(sale.path, '{"percent": 30,}');
  await first.stop();
  const pipelines = [{ name: 'flags', topic: 'flags', handler: { use: FLAG_READER, threads: 1 } }];
  const { runtime } = await started(ensemble, { pipelines });
  const ask = (type: string) => runtime.request('flags', { type, partitionkey: 'a' });
  assert.equal([await ask('seen'), await ask('get'), await runtime.get(sale)], [{ typed: value }, value, value]);
});

for (const threads of [0, 2]) {
  t(`with ${threads} threads, a handler starts and runs with a mistyped flag, and gets the corrected one`, async () => {
    const pipelines = [{ name: 'flags', topic: 'flags', handler: { use: FLAG_READER, threads } }];
    const znodes = { [sale.path]: '{"percent": 20,}' };
    const { runtime } = await started({ ...BASE, inMemory: true }, { pipelines, znodes });
    const ask = (type: string) => runtime.request('flags', { type, partitionkey: 'a' });
    assert.equal([await ask('seen'), await ask('get')], [{ typed: { percent: 0 } }, { percent: 0 }]);
    assert.equal(
      (await runtime.status()).invalidZnodes?.map(({ path }) => path),
      [sale.path],
    );
    const value = await runtime.set(sale, { percent: 30 });
    assert.equal([await ask('get'), await ask('task')], [value, [value, '{"percent":30}']]);
    const all = { typed: value, throwing: value, rejecting: value, piped: value, combined: value };
    await eventually(async () => isDeepStrictEqual(await ask('seen'), all));
    const count = (text: string): number => lines.filter((line) => line.includes(text)).length;
    assert.is(count('has an invalid value'), 1);
    await eventually(() => count('a subscription to the watch of') >= 4 * Math.max(1, threads));
    assert.is((await runtime.status()).pipelines.pipelines[0]?.threadRestarts, 0);
  });
}

t.run();
