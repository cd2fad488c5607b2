/** What the hooks and the metrics of attempts say of a definition: its calls of `mapAsync`, and its steps that throw (E705). */

import { AsyncLocalStorage } from 'node:async_hooks';
import { execFileSync } from 'node:child_process';
import { type AttemptInfo, type EndedAttempt, type Plugin, RetryLaterError } from '../../../core/hooks/index.ts';
import { definePipeline, type From, type Stream } from '../../../plugins/streams/index.ts';
import { type TestTopology, type TestTopologyOptions, testTopology } from '../../../runtime/app/testing.ts';
import { assert, suite } from '../../support/suite.ts';
import { definitionText, makeProject } from '../../support/threaded-project.ts';
import { HeldService } from './held-service.ts';
import { at, numbers, SUM, TEN_SECONDS } from './support.ts';

const t = suite('scenario/streams/attempts');
const BROKEN = new RangeError('broken');

let topology: TestTopology | undefined;
let begun: AttemptInfo[];
let ended: EndedAttempt[];
t.after.each(() => topology?.close());

const watcher: Plugin = {
  name: 'watcher',
  apply({ hooks }) {
    hooks.attempting.tap((attempt) => void begun.push(attempt));
    hooks.attempted.tap((attempt) => void ended.push(attempt));
  },
};

async function run(build: (from: From) => Stream<unknown>, more: TestTopologyOptions = {}) {
  [begun, ended] = [[], []];
  const definition = definePipeline('p', (from) => void build(from).to('out'));
  const kit = await testTopology({ handlers: [definition], plugins: [watcher], realWaitMs: 0, ...more });
  const send = (...values: number[]) =>
    kit.publish(
      numbers,
      values.map((value) => at(value, `k${value}`, value)),
    );
  topology = kit;
  return { kit, send };
}

const seen = () => ended.map(({ kind, name, key, attempt, outcome }) => `${kind} ${name} ${key} ${attempt} ${outcome}`);

function breaksAt(bad: number) {
  return (value: number): number => {
    if (value === bad) throw BROKEN;
    return value;
  };
}

t('each attempt of a call is reported, and one that fails for good only once', async () => {
  const call = async (value: number) => {
    if (value === 3 && topology?.clock.elapsedMs() === 0) throw new RetryLaterError('', 500, { usesAttempt: false });
    return breaksAt(2)(value);
  };
  const { kit, send } = await run((from) => from(numbers).mapAsync(call, { retry: { attempts: 2 } }));
  await send(1, 2, 3);
  await kit.advance(1000);
  const calls = ['k1 1 done', 'k2 1 retry', 'k3 1 wait', 'k2 2 failed', 'k3 1 done'];
  assert.equal(
    seen(),
    calls.map((one) => `event mapAsync ${one}`),
  );
  assert.is(ended[3]?.error, BROKEN);
  assert.is(kit.deadLetters().length, 1);
});

t('a call is announced before it runs, and a timeout, an erase and a close each end its report', async () => {
  const service = new HeldService();
  const options = { timeoutMs: 500, retry: { attempts: 1 } };
  const { kit, send } = await run((from) => from(numbers).mapAsync(service.call, options));
  await send(1, 2);
  assert.equal([begun.length, ended], [2, []]);
  await kit.erase(['k2'], { topics: [] });
  await kit.advance(500);
  await send(3);
  await kit.close();
  assert.equal(seen(), ['event mapAsync k2 1 aborted', 'event mapAsync k1 1 failed', 'event mapAsync k3 1 aborted']);
  assert.equal([ended[1]?.ms, String(ended[1]?.error)], [500, 'TimeoutError: took longer than 500 ms']);
});

for (const onPoison of ['dead-letter', 'skip', 'park', 'stop'] as const)
  t(`under ${onPoison}, a step that throws is reported once, also if its batch runs again`, async () => {
    const { kit, send } = await run(
      (from) =>
        from(numbers)
          .tap(breaksAt(2))
          .mapAsync(async (value) => value),
      { pipelines: [{ name: 'p', handling: { onPoison } }] },
    );
    const fault = kit.fail('p', { at: 'commit', lost: 'request' });
    await send(1, 2, 3);
    await kit.advance(10_000);
    const failed = ended.filter(({ outcome }) => outcome !== 'done');
    assert.equal(
      [fault.hits, failed.map(({ name, key, outcome }) => [name, key, outcome])],
      [1, [['tap', 'k2', 'failed']]],
    );
    assert.is(failed[0]?.error, BROKEN);
  });

t('without mapAsync, only the events and the results that fail are reported', async () => {
  const { send } = await run((from) =>
    from(numbers)
      .tap(breaksAt(2))
      .keyBy(() => 'all')
      .window(TEN_SECONDS)
      .aggregate(SUM)
      .map(({ sum }) => breaksAt(4)(sum)),
  );
  await send(1, 2, 3, 11);
  assert.equal(seen().sort(), ['event map all 1 failed', 'event tap k2 1 failed']);
  assert.ok(ended.every(({ error }) => error === BROKEN));
});

t('a call inherits no async context, from a publisher or from the call before it', async () => {
  const storage = new AsyncLocalStorage<string>();
  const call = async (value: number) => {
    const inherited = storage.getStore() ?? 'none';
    storage.enterWith(`call ${value}`);
    return inherited;
  };
  const { kit, send } = await run((from) => from(numbers).mapAsync(call, { concurrency: 2 }), { propagator: 'memory' });
  await storage.run('request', () => send(1, 2, 3));
  storage.disable();
  assert.equal(
    kit.events('out').map(({ event }) => event.data),
    ['none', 'none', 'none'],
  );
});

const STEPS = `from('in')
  .mapAsync(async function ask(value) {
    const inherited = storage.getStore();
    storage.enterWith('call');
    if (value === 'call' || inherited) throw Object.assign(new RangeError('refused'), { code: 'E_NO' });
    return value;
  }, { retry: { attempts: 2, delayMs: 1 } })
  .tap(function check(value) { if (value === 'step') throw new TypeError('odd'); })
  .window({ tumbling: { sizeMs: 1000 } })
  .aggregate({ count: { by: 'count' } })
  .map(function finish() { throw new SyntaxError('late'); })
  .keep()`;

const appText = (options: string) => `import { appendFileSync } from 'node:fs';
import { defineApp } from 'threadkeeper';
import flow from './flow.mjs';
const note = ({ name, outcome, error }) =>
  appendFileSync('seen', [name, outcome, error, error?.code, /at (\\w+)/.exec(error?.stack)?.[1]].filter(Boolean).join(' ') + '\\n');
const watcher = { name: 'watcher', apply: ({ hooks }) => hooks.attempted.tap(note) };
const config = { ensemble: { dataDir: 'data', forceSync: false, metricsPort: 0 }, topics: { in: { partitions: 1 } } };
export const app = defineApp({ handlers: [flow], plugins: [watcher], config, log() {}, ${options} });`;

const MAIN = `import { readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { app } from './app.mjs';
await app.start();
const url = 'http://127.0.0.1:' + (await app.status()).replicas[0].metricsPort + '/metrics';
async function counts(part) {
  for (;; await pause(50)) {
    const lines = (await (await fetch(url)).text()).split('\\n').filter((line) => line.startsWith('threadkeeper_attempts_total'));
    if (lines.some((line) => line.includes(part))) return lines.map((line) => line.replace(/.*outcome="(\\w+)".*}/, '$1'));
  }
}
await counts('kind="event",outcome="failed"} 0');
await app.publish('in', ['good', 'call', 'step'].map((data) => ({ type: 'seen', partitionkey: 'a', time: '2020-01-01T00:00:00Z', data })));
await app.catchUp('flow');
await app.advanceTime('flow', Date.parse('2020-01-02'));
await app.publish('in', { type: 'seen', partitionkey: 'a', time: '2020-01-03T00:00:00Z', data: 'good' });
const metrics = await counts('outcome="done"} 3');
await app.stop();
console.log(JSON.stringify({ metrics, seen: readFileSync('seen', 'utf8').trim().split('\\n').sort() }));`;

for (const [place, threads, options] of [
  ['a worker thread', 1, ''],
  ["the app's own thread", 0, 'ownThread: import.meta.url'],
] as const)
  t(`on ${place}, the hooks get the user's errors, and the metrics count only the calls`, () => {
    const project = makeProject();
    const storage = `import { AsyncLocalStorage } from 'node:async_hooks';\nconst storage = new AsyncLocalStorage();\n`;
    const flow = storage + definitionText('flow', STEPS, `{ threads: ${threads}, file: import.meta.url }`);
    try {
      project.write({ 'flow.mjs': flow, 'app.mjs': appText(options), 'main.mjs': MAIN });
      const printed = execFileSync(process.execPath, ['main.mjs'], { cwd: project.path, timeout: 120_000 });
      assert.equal(JSON.parse(String(printed)), {
        metrics: ['done 3', 'retry 1', 'wait 0', 'aborted 0', 'failed 1'],
        seen: [
          'map failed SyntaxError: late finish',
          ...Array(3).fill('mapAsync done'),
          'mapAsync failed RangeError: refused E_NO ask',
          'mapAsync retry RangeError: refused E_NO ask',
          'tap failed TypeError: odd check',
        ],
      });
    } finally {
      project.remove();
    }
  });

t.run();
