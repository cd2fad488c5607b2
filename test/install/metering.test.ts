// timeout: 600s
/** examples/metering as its README says: installed, type-checked, run, killed, extended and corrected. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { assertAccessible, lookAt } from '../page/browser.ts';
import { hasBrowser, Looking } from '../page/looking.ts';
import { eventually } from '../support/eventually.ts';
import { makeShop } from '../support/installed-shop.ts';
import { CALLS, type Call, type Meters, metersOf, PERIODS, PLANS, QUOTA } from '../support/metering.ts';
import { assert, suite } from '../support/suite.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';

const t = suite('install/metering', { timeoutMs: 500_000 });

const { project, run, install, remove } = makeShop('metering');
let service: ThreadkeeperProcess | undefined;
let url = '';

t.before(install);
t.after.each(async () => {
  await service?.kill9();
  rmSync(join(project, 'data'), { recursive: true, force: true });
});
t.after(remove);

async function start(...args: readonly string[]): Promise<void> {
  const options = { cwd: project, main: 'main.ts', env: { PORT: '0' } };
  const started = new ThreadkeeperProcess(args, options);
  service = started;
  let hasEnded = false;
  void started.ended.then(() => (hasEnded = true));
  await eventually(() => hasEnded || /meters are at \S+\n/.test(started.stdout), { withinMs: 120_000 });
  url = /meters are at (\S+)/.exec(started.stdout)?.[1] ?? '';
  assert.ok(url !== '', started.stderr);
}

async function deploy(before: string, after: string): Promise<void> {
  await service?.signal('SIGTERM');
  const file = join(project, 'meter.ts');
  const code = readFileSync(file, 'utf8');
  assert.ok(code.includes(before), before);
  writeFileSync(file, code.replace(before, after));
  await start();
}

async function post(path: string, body: unknown): Promise<number> {
  return (await fetch(`${url}/customers/${path}`, { method: 'POST', body: JSON.stringify(body) })).status;
}

async function report(calls: readonly Call[]): Promise<void> {
  for (const call of calls) assert.is(await post(`${call.customer}/calls`, call), 202);
}

const events = (...args: string[]) => run(process.execPath, 'node_modules/.bin/threadkeeper', 'events', ...args);
const closeWindows = () => events('advance', 'meter', '--to', '2024-05-02T00:00Z', '--yes');

type Result = Meters & { readonly key: string; readonly start: string; readonly revision?: number };

async function resultsIn(topic: string): Promise<readonly Result[]> {
  const lines = await events('tail', topic, '--from', 'start', '-n', '10000', '--json');
  return lines.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line).event.data));
}

async function ofBoth(read: (customer: string) => Promise<unknown>): Promise<readonly Result[]> {
  return [await read('acme'), await read('globex')].flat() as Result[];
}

const listed = (what: string) => ofBoth(async (name) => await (await fetch(`${url}/customers/${name}/${what}`)).json());
const keptDays = () =>
  ofBoth(async (name) =>
    JSON.parse(await events('state', 'meter/daily', name, '--history', '--json')).map(
      ({ value }: { value: Result }) => value,
    ),
  );

const idOf = ({ key, start }: Result) => `${key} ${start}`;

/** Each window's revisions come once and in order, and the last is that of a plain computation. */
function assertExact(results: readonly Result[], expected: ReadonlyMap<string, Meters>): void {
  assert.equal([...new Set(results.map(idOf))].sort(), [...expected.keys()].sort());
  for (const [id, meters] of expected) {
    const own = results.filter((result) => idOf(result) === id);
    for (const [at, { revision = 0 }] of own.entries()) assert.is(revision - (own[0]?.revision ?? 0), at, id);
    const { calls, units, cents, users, p95Ms } = own.at(-1) as Result;
    assert.equal({ calls, units, cents, users, p95Ms: meters.p95Ms }, meters, id);
    assert.ok(Math.abs(p95Ms / meters.p95Ms - 1) <= 0.01, `${id}: p95 ${p95Ms}, and not ${meters.p95Ms}`);
  }
}

t('it compiles in strict mode', async () => {
  await run('npm', 'run', 'check');
});

t('it is exact through a kill, a deploy that adds a step, and a fix with a reprocess', async () => {
  await start();
  for (const plan of PLANS) assert.is(await post(`${plan.customer}/plans`, plan), 202);
  assert.is(await post('acme/plans', { ...PLANS[0], timezone: 'Atlantis' }), 400);
  assert.is(await post('acme/calls', { ...CALLS[0], units: -1 }), 400);
  await report(CALLS.slice(0, 60));
  await service?.kill9();
  await start();
  // The clients are not sure what has arrived.
  await report(CALLS.slice(50, 120));
  const [, step] = /^```ts\n(.+)$/m.exec(readFileSync(join(project, 'README.md'), 'utf8')) ?? [];
  await deploy('return [', `${step}\n  return [`);
  await report(CALLS.slice(110));
  await closeWindows();

  const billed = CALLS.filter(({ status }) => status < 500);
  const [hours, invoices] = [await listed('hours'), await resultsIn('invoices')];
  assertExact(hours, metersOf(billed, PERIODS.hours));
  assertExact(invoices, metersOf(billed, PERIODS.months));
  assert.ok(hours.some(({ revision }) => revision === 1));
  const over = [...metersOf(billed, PERIODS.months)].flatMap(([id, { units }]) => (units > QUOTA ? id : []));
  assert.ok(over.length > 0 && over.length < 4);
  assert.equal((await resultsIn('alerts')).map(idOf).sort(), over.sort());
  assert.ok((await keptDays()).length > 0);

  await deploy('call.status < 500', 'call.status < 400');
  await events('reprocess', 'meter', '--yes');
  await closeWindows();
  const served = CALLS.filter(({ status }) => status < 400);
  assertExact(await listed('months'), metersOf(served, PERIODS.months));
  assertExact(await listed('hours'), metersOf(served, PERIODS.hours));
  assertExact((await resultsIn('invoices')).slice(invoices.length), metersOf(served, PERIODS.months));
  assertExact(await keptDays(), metersOf(served, PERIODS.days));
});

t("its page shows the simulator's customers, and follows a call and a late one", async () => {
  if (!hasBrowser) return console.log('install/metering: no page test, there is no Chromium');
  await start('--simulate');
  const looking = await Looking.begin();
  try {
    const page = await looking.at(url);
    const month = new Date().toLocaleDateString('en', { month: 'long', year: 'numeric', timeZone: 'Pacific/Auckland' });
    await page.getByRole('article').filter({ hasText: 'umbrella' }).getByText(month).waitFor();
    // A zone in which no month has begun in the last hour.
    const timezone = new Date().getUTCHours() < 2 ? 'America/New_York' : 'UTC';
    await post('ada/plans', { since: '2020-01-01T00:00:00Z', timezone, centsPerUnit: 3, unitsPerMonth: 100 });
    const ada = page.getByRole('article').filter({ hasText: 'ada' });
    const nowMs = Date.now();
    const call = { user: 'bob', status: 200, units: 60, durationMs: 35 };
    await post('ada/calls', { ...call, id: 'first', at: new Date(nowMs) });
    await ada.getByText('60 of 100 units').waitFor();
    await post('ada/calls', { ...call, id: 'late', at: new Date(nowMs - 60_000) });
    await ada.getByText('120 of 100 units: over quota').waitFor();
    await ada.getByText('$3.60').waitFor();
    await assertAccessible(page);
    await lookAt(page, 'metering', ada);
  } finally {
    await looking.end();
  }
});

t.run();
