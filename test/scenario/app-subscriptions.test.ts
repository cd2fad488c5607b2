/** Which code has an app's `leader`, `members` and `consume` after a hot reload, in a second bundle, and beside an older version. */

import { mkdirSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { firstValueFrom, type Observable, repeat, retry, Subject } from 'rxjs';
import { type App, type AppOptions, defineApp } from 'threadkeeper';
import { defineHandler } from 'threadkeeper/plugin';
import { defineJob } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { joinRuntime } from '../support/join-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('scenario/app subscriptions');
const directory = makeTemporaryDirectory('app-subscriptions');
const opened: { close(): Promise<void> }[] = [];
const mail = defineJob({ name: 'mail', run: () => 'sent' });
const log = (_: string, text: string): void => void lines.push(text);
let [projects, cwd] = [0, ''];
let lines: string[] = [];
let seen: string[] = [];

t.before.each(() => {
  [cwd, lines, seen] = [join(directory.path, String(++projects)), [], []];
  mkdirSync(cwd);
});
t.after.each(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});
t.after(() => directory.remove());

function define(options: AppOptions = {}): App {
  const app = defineApp({ cwd, log, handlers: [mail], config: { topics: { orders: {} } }, ...options });
  opened.push(app);
  return app;
}

/** Later than every evaluation so far. */
async function edit(): Promise<void> {
  const time = new Date(Date.now() + 2);
  writeFileSync(join(cwd, 'app.js'), '');
  utimesSync(join(cwd, 'app.js'), time, time);
  await eventually(() => Date.now() > Number(time));
}

function record(name: string, source: Observable<unknown>): void {
  const note = (item: unknown): void => void seen.push(`${name} ${item}`);
  source.subscribe({ next: note, error: note, complete: () => note('ends') });
}

const sees = (line: string) => eventually(() => seen.includes(line));
const logs = (text: string) => eventually(() => lines.some((line) => line.includes(text)));
const order = (app: App, data: string) => app.publish('orders', { type: 'order', partitionkey: 'ada', data });
const membersOf = async (app: App) =>
  String((await firstValueFrom(app.members('/web'))).map(({ data }) => data).sort());

t('bundles of unchanged code keep their subscriptions, and a reload ends those of all, after false', async () => {
  const subscribe = (name: string, app = define()): App => {
    record(name, app.leader('/poller'));
    app.members('/web', { as: name }).subscribe();
    return app;
  };
  const app = subscribe('a');
  await sees('a true');
  subscribe('b');
  await eventually(async () => (await membersOf(app)) === 'a,b');
  assert.equal(seen.splice(0), ['a false', 'a true', 'b false']);
  await edit();
  subscribe('c');
  await sees('c true');
  assert.equal(seen, ['c false', 'a false', 'a ends', 'b ends', 'c true']);
  await eventually(async () => (await membersOf(app)) === 'c');
});

t('an old consumer finishes its running work, and the new one gets the rest', async () => {
  const [old, release] = [define(), new Subject<string>()];
  record(
    'old',
    old.consume('orders', { group: 'books' }, () => firstValueFrom(release)),
  );
  await Promise.all([order(old, 'tea'), order(old, 'cups')]);
  await eventually(() => release.observed);
  await edit();
  record(
    'new',
    define().consume('orders', { group: 'books' }, ({ data }) => data),
  );
  await logs('the reloaded code takes over consumer books');
  release.next('tea');
  await sees('new cups');
  assert.equal(seen, ['old tea', 'old ends', 'new cups']);
  assert.not.match(lines.join(), 'second subscriber');
});

t('only a second consumer in the same bundle gets the advice to use share', async () => {
  const [first, second] = [define(), define()];
  await Promise.all([first.start(), second.start()]);
  const consume = (app: App, group: string) => app.consume('orders', { group }, () => {}).subscribe({ error() {} });
  for (const app of [first, second]) consume(app, 'bundles');
  await logs('consumer bundles runs in two evaluations');
  for (const app of [second, second]) consume(app, 'twice');
  await logs('consumer twice of topic orders cannot join its group: a second subscriber');
  assert.not.match(lines.join(), 'consumer bundles of topic orders cannot join');
});

t('old code that subscribes again after a reload gets nothing', async () => {
  const [old, due] = [define(), new Subject<void>()];
  const failing = old.consume('orders', { group: 'books' }, () => Promise.reject(new Error('a bug')));
  record('old', failing.pipe(retry({ delay: () => due })));
  record('leader', old.leader('/poller').pipe(repeat()));
  await order(old, 'tea');
  await eventually(() => due.observed);
  await edit();
  const app = define();
  record(
    'new',
    app.consume('orders', { group: 'books' }, ({ data }) => data),
  );
  record('new', app.leader('/poller'));
  due.next();
  await Promise.all(['old ends', 'new tea', 'new true'].map(sees));
});

t('the log names what a reload has left, and that continues, as do watches and other apps', async () => {
  const [old, other] = [define(), define({ config: { ensemble: { dataDir: 'other' } } })];
  record('removed', old.leader('/removed'));
  record('other', other.leader('/poller'));
  old.watch('/flag').subscribe(({ data }) => seen.push(`flag ${data}`));
  await Promise.all(['removed true', 'other true'].map(sees));
  await edit();
  const app = define();
  record('new', app.leader('/poller'));
  await logs('election /removed still runs the old code');
  await app.set('/flag', 'on');
  await Promise.all(['flag on', 'new true'].map(sees));
  assert.not.match(seen.join(), 'ends');
  assert.not.match(lines.join(), '/poller');
});

t('code that fails to load replaces no subscription, and in production no code does', async () => {
  const app = define();
  app.members('/web', { as: 'old' }).subscribe();
  await eventually(async () => (await membersOf(app)) === 'old');
  await edit();
  const broken = defineHandler({ name: 'broken', create: () => Promise.reject(new Error('no database')) });
  const joining = define({ handlers: [mail, broken] }).members('/web', { as: 'broken' });
  await assert.rejects(firstValueFrom(joining), /no database/);
  const { env } = process;
  process.env = { ...env, NODE_ENV: 'production' };
  try {
    assert.is((await firstValueFrom(define().members('/web', { as: 'new' }))).length, 2);
  } finally {
    process.env = env;
  }
});

t("a guest's subscriptions to its new topic wait for the takeover, and mistakes fail at once", async () => {
  const pipelines = [{ name: 'mail', topic: 'mail', handler: mail }];
  const ensemble = { replicas: 1, clientPort: null };
  const owner = await joinRuntime({ cwd, log, config: { ensemble, strict: true, propagator: 'log', pipelines } });
  opened.push(owner);
  const app = define();
  record(
    'consumed',
    app.consume('orders', { group: 'books' }, ({ data }) => data),
  );
  app.events('orders').subscribe(({ data }) => seen.push(`observed ${data}`));
  for (const typo of [app.events('odrers'), app.consume('odrers', { group: 'typo' }, () => {})])
    await assert.rejects(firstValueFrom<unknown>(typo), /topic odrers/);
  await assert.rejects(firstValueFrom(app.consume('mail', { group: 'mail' }, () => {})), /away from pipeline mail/);
  for (const name of ['consumer books', 'events'])
    await logs(`${name} of topic orders: the process that owns the data lacks`);
  await owner.stop();
  await order(app, 'tea');
  await Promise.all(['consumed tea', 'observed tea'].map(sees));
  assert.not.match(lines.join(), 'different code');
});

for (const role of ['owner', 'guest'])
  t(`a consumer without a subscriber leaves its events to its group, and can return (${role})`, async () => {
    const config = { ensemble: { replicas: 1, clientPort: null }, propagator: 'log', topics: { orders: {} } };
    if (role === 'guest') opened.push(await joinRuntime({ cwd, log, config }));
    const app = define({ config, handlers: [] });
    await app.publish(
      'orders',
      Array.from({ length: 40 }, (_, data) => ({ type: 'order', partitionkey: `k${data}`, data })),
    );
    const options = { group: 'books', ack: 'manual', stopTimeoutMs: 1 } as const;
    const first = await app.consumer('orders', options);
    await firstValueFrom(first.deliveries$);
    const saved = new Set<unknown>();
    const read = ({ deliveries$ }: typeof first) =>
      deliveries$.subscribe(({ event, ack }) => void ack().then(() => saved.add(event.data)));
    const second = await app.consumer('orders', options);
    read(second);
    await logs('consumer books of topic orders has no subscriber any more');
    await eventually(() => saved.size === 40);
    await second.close();
    read(first);
    await order(app, 'tea');
    await eventually(() => saved.has('tea'));
  });

t.run();
