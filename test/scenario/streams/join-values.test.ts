/** The step `join` in a real process: its values after a restart, an erase and a growth. */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { readStateEvent } from '../../../core/events/operators/state-log.ts';
import { definePipeline } from '../../../plugins/streams/index.ts';
import type { Runtime } from '../../../runtime/app/index.ts';
import { grow } from '../../support/growth-results.ts';
import { start } from '../../support/start-runtime.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from '../../support/temporary-directory.ts';
import { readVisible } from '../../support/topic-progress.ts';
import { unchecked } from '../../support/unchecked.ts';
import { at, numbers, timeAt } from './support.ts';

const t = suite('scenario/streams/join-values', { timeoutMs: 180_000 });
let folder: TemporaryDirectory;
let app: Runtime;

t.before.each(() => {
  folder = makeTemporaryDirectory('join-values');
});
t.after.each(async () => {
  await app.close();
  delete process.env.TK_TEST_OPERATOR_CACHE_BYTES;
  folder.remove();
});

/** Orders are positive, and payments negative. */
const paid = definePipeline('paid', (from) => {
  const all = from(numbers);
  return all
    .filter((value) => value > 0)
    .join(
      all.filter((value) => value < 0),
      { withinMs: 5_000_000, unmatched: 'left' },
    )
    .to('pairs');
});

async function open(partitions: number): Promise<void> {
  const topics = { numbers: { partitions }, pairs: { partitions: 1 } };
  const config = { ensemble: { replicas: 1, clientPort: 0 }, propagator: 'log', topics, pipelines: [paid] };
  app = await start({ config: unchecked(config), cwd: folder.path, env: {}, log() {} });
}

async function workOff(events: readonly ReturnType<typeof at<number>>[]): Promise<void> {
  await app.pause('paid');
  for (let from = 0; from < events.length; from += 1000) await app.publish('numbers', events.slice(from, from + 1000));
  await app.resume('paid');
  await app.catchUp('paid');
}

async function pairs(): Promise<readonly string[]> {
  const texts: string[] = [];
  await readVisible(app, 'pairs', ({ event }) => void texts.push(JSON.stringify(event.data)));
  return texts.sort();
}

async function namesOfRecords(): Promise<readonly string[]> {
  const names: string[] = [];
  await readVisible(app, 'paid.state', ({ event }) => void names.push(readStateEvent(event)?.key ?? ''));
  return names.filter((name) => name !== '');
}

const upTo = (count: number): readonly number[] => Array.from({ length: count }, (_, at) => at + 1);
const keyOf = (order: number): string => `order-${order}-key`;

t('an erase writes a few records for each erased key, and none for the others', async () => {
  await open(1);
  const orders = upTo(2000);
  const erased = orders.filter((n) => n % 50 === 0);
  await workOff(orders.map((n) => at(n, keyOf(n), n)));
  const { length: before } = await namesOfRecords();
  await app.erase(erased.map(keyOf));
  const { length: after } = await namesOfRecords();
  assert.ok(after - before <= 8 * erased.length, `${after - before} records`);
  await workOff(orders.map((n) => at(2000, keyOf(n), -n)));
  const expected = orders.filter((n) => n % 50 !== 0).map((n) => JSON.stringify({ left: n, right: -n }));
  assert.equal(await pairs(), expected.sort());
});

t('values on disk continue after a restart, an erase and a growth, and the erased key leaves no trace', async () => {
  process.env.TK_TEST_OPERATOR_CACHE_BYTES = '20000';
  const pay = (orders: readonly number[]) => workOff(orders.map((n) => at(2000, keyOf(n), -n)));
  const orders = upTo(1200);
  await open(2);
  await workOff(orders.map((n) => at(n, keyOf(n), n)));
  await app.stop();
  await open(2);
  await pay(orders.filter((n) => n % 4 === 0));
  await app.erase(keyOf(501));
  const paths = readdirSync(folder.path, { recursive: true, encoding: 'utf8' }).map((name) => join(folder.path, name));
  const files = paths.filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
  assert.equal(
    files.filter((path) => readFileSync(path).includes(keyOf(501))),
    [],
  );
  await pay(orders.filter((n) => n % 4 === 1));
  await grow(app, 3, 'numbers');
  await pay(orders.filter((n) => n % 4 === 2));
  await app.advanceTime('paid', timeAt(20_000));
  const expected = orders
    .filter((n) => n !== 501)
    .map((n) => JSON.stringify({ left: n, right: n % 4 === 3 ? null : -n }));
  assert.equal(await pairs(), expected.sort());
});

t.run();
