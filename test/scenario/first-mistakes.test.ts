import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type App, defineApp } from 'threadkeeper';
import { defineHandler, defineZnode } from 'threadkeeper/plugin';
import { defineJob, runsOf } from 'threadkeeper/workflow';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const mistakes = suite('scenario/first-mistakes');
const ANYTHING = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
const OVERFLOW = 100_000;
const YEAR_MS = 365 * 86_400_000;
const ensemble = { inMemory: true };
const log = (): void => {};
let app: App;

mistakes.after.each(() => app.close());

function nested(levels: number): object {
  let value = {};
  for (let level = 1; level < levels; level += 1) value = { value };
  return value;
}

mistakes('data that would overflow the stack is refused with a depth, and that depth works', async () => {
  const retry = { attempts: 1 };
  const job = defineJob({ name: 'job', retry, run: ({ data }) => nested(Number(data)) });
  const handler = defineHandler({
    name: 'handler',
    retry,
    state: true,
    create: () => ({
      handle({ type, data }) {
        const value = nested(Number(data));
        return type === 'emit' ? { events: [{ topic: 'out', event: { type, data: value } }] } : { [type]: value };
      },
    }),
  });
  app = defineApp({ handlers: [job, handler], config: { ensemble, topics: { out: {} } }, log });
  const jobs = runsOf(app, job);
  const ask = (type: string) => (data: number) => app.request('handler', { type, partitionkey: 'a', data });
  const calls: readonly (readonly [limit: number, call: (levels: number) => Promise<unknown>])[] = [
    [64, (levels) => app.publish('out', { type: 'deep', data: nested(levels) })],
    [64, (levels) => jobs.start(nested(levels))],
    [64, ask('emit')],
    [200, (levels) => app.set(defineZnode('/deep', ANYTHING), nested(levels))],
    [1000, ask('state')],
    [1000, ask('reply')],
    [1000, async (levels) => await jobs.result((await jobs.start(levels)).key)],
  ];
  for (const [limit, call] of calls) {
    await call(limit);
    await assert.rejects(call(OVERFLOW), new RegExp(`nested too deeply.* ${limit} `));
  }
});

mistakes('only a real cycle is called a cycle', async () => {
  app = defineApp({ config: { ensemble }, log });
  const cycle: unknown[] = [];
  cycle.push({ cycle });
  await assert.rejects(app.set(defineZnode('/deep', ANYTHING), cycle), /JSON cannot hold a cycle/);
  const shared = nested(300);
  await assert.rejects(app.set(defineZnode('/deep', ANYTHING), [shared, shared]), /nested too deeply/);
});

mistakes("git ignores a data directory that we create, and a user's own folder gets no such rule", async () => {
  const project = makeTemporaryDirectory('ignored');
  const git = (...args: string[]): string => execFileSync('git', args, { cwd: project.path, encoding: 'utf8' });
  const runIn = async (name: string): Promise<void> => {
    app = defineApp({ config: { ensemble: { dataDir: join(project.path, name) } }, log });
    await app.set('/a', 'b');
    await app.close();
  };
  git('init', '--quiet');
  await runIn('data');
  assert.is(git('add', '--all', '--dry-run'), '');
  mkdirSync(join(project.path, 'own'));
  await runIn('own');
  assert.ok(!readdirSync(join(project.path, 'own')).includes('.gitignore'));
  project.remove();
});

for (const propagator of ['log', 'memory']) {
  mistakes(`on ${propagator}, an event about an earlier year has not waited since then`, async () => {
    let finish = (): void => {};
    const finished = new Promise<void>((resolve) => (finish = resolve));
    const slow = defineHandler({ name: 'slow', create: () => ({ handle: () => finished }) });
    app = defineApp({ handlers: [slow], config: { ensemble, propagator }, log });
    const event = { type: 'quake', partitionkey: 'a', time: '2018-01-31T14:09:37Z' };
    await app.publish('slow', [event, event, event]);
    await eventually(async () => (await app.statusOf('slow')).work.running === 1);
    const { oldestWaitingMs } = (await app.statusOf('slow')).work;
    finish();
    assert.ok(oldestWaitingMs !== null && oldestWaitingMs < YEAR_MS, String(oldestWaitingMs));
  });
}

mistakes.run();
