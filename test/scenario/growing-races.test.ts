/** What else may happen while a topic with open windows grows: a redrive, an erase, and late events. */

import { join } from 'node:path';
import { partitionOfKey } from '../../core/events/envelope/partitioner.ts';
import { defineOperator } from '../../core/hooks/define.ts';
import type { Runtime } from '../../runtime/app/index.ts';
import { TransactionWriter } from '../../runtime/pipelines/base/effects/transaction-writer.ts';
import { Resender } from '../../runtime/pipelines/event-path/dead-letters/resend.ts';
import { Movers } from '../../runtime/pipelines/operations/maintenance/state-moves.ts';
import { eventually } from '../support/eventually.ts';
import { KEYS } from '../support/growing-operators.ts';
import { END, grow, pipelineOf } from '../support/growth-results.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { second } from '../support/operator-bench.ts';
import { start } from '../support/start-runtime.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';
import { unchecked } from '../support/unchecked.ts';

const t = suite('scenario/growing races', { timeoutMs: 120_000 });
const { apply } = TransactionWriter.prototype;
const { send } = Resender.prototype;
let site: KafkaSite;
let runtime: Runtime;
let lines: string[] = [];
let isBroken = false;

const fragile = defineOperator({
  name: 'fragile',
  stateless: true,
  create: () => ({
    apply(event) {
      if (isBroken) throw new Error('it is broken');
      return [{ event, topic: null }];
    },
  }),
});
const window = { use: 'window', options: { tumbling: { sizeMs: 10_000 }, aggregates: { n: { by: 'count' } } } };
const pipelines = [pipelineOf('count', { use: fragile }, window)];

t.before.each(async () => {
  site = await openKafkaSite(2);
  lines = [];
});
t.after.each(async () => {
  TransactionWriter.prototype.apply = apply;
  Resender.prototype.send = send;
  await runtime.stop();
  await site.close();
});

async function startOn(where: 'log' | 'Kafka', partitions = 2): Promise<void> {
  const ensemble = { replicas: 1, clientPort: 0, dataDir: join(site.path, 'data') };
  const onLog = { cwd: site.path, config: { ensemble, propagator: 'log' } };
  const { cwd, config } = where === 'log' ? onLog : site.optionsOf('one');
  const topics = { ...(where === 'log' && { in: { partitions } }), out: {} };
  const log = (_: unknown, text: string): void => void lines.push(text);
  runtime = await start({ cwd, config: unchecked({ ...config, topics, pipelines }), log });
}

async function feed(keys: readonly string[] = KEYS, seconds = 1): Promise<void> {
  await runtime.publish(
    'in',
    keys.map((partitionkey) => ({ type: 't', partitionkey, time: second(seconds) })),
  );
  await runtime.catchUp('count');
}

async function failEachKey(): Promise<void> {
  isBroken = true;
  await feed().finally(() => (isBroken = false));
}

/** Closes the windows. Each result is a key and its count, such as `a 2`. */
async function assertCounts(wanted: readonly string[]): Promise<void> {
  await runtime.advanceTime('count', END);
  const read = async (): Promise<string[]> => {
    const found: string[] = [];
    await readVisible(runtime, 'out', ({ event }) => {
      found.push(`${event.partitionkey} ${(event.data as { n: number }).n}`);
    });
    return found.sort();
  };
  await eventually(async () => (await read()).length >= wanted.length);
  assert.equal(await read(), [...wanted].sort());
}

const each = (count: number, keys: readonly string[] = KEYS) => keys.map((key) => `${key} ${count}`);

/** Lets `act` run once the growth has made its last check, right before it adds the partitions. */
async function growAfter(act: () => Promise<unknown>): Promise<void> {
  const { stop } = Movers.prototype;
  Movers.prototype.stop = async function (from) {
    Movers.prototype.stop = stop;
    const refusal = await stop.call(this, from);
    await act();
    return refusal;
  };
  await grow(runtime, 4).finally(() => (Movers.prototype.stop = stop));
}

for (const where of ['log', 'Kafka'] as const) {
  t(`on ${where}, a redrive that begins during a growth finds the window of each key`, async () => {
    await startOn(where);
    await feed();
    await failEachKey();
    let redriving: Promise<unknown> | undefined;
    await growAfter(
      () =>
        new Promise<void>((resolve) => {
          Resender.prototype.send = function (...args) {
            resolve();
            return send.apply(this, args);
          };
          redriving = runtime.redrive('count');
        }),
    );
    await redriving;
    await assertCounts(each(2));
  });
}

t('a growth does not overtake the write of a redrive', async () => {
  await startOn('log');
  await feed();
  await failEachKey();
  let release: (() => void) | undefined;
  TransactionWriter.prototype.apply = async function (effects, writes) {
    TransactionWriter.prototype.apply = apply;
    await new Promise<void>((resolve) => (release = resolve));
    await apply.call(this, effects, writes);
  };
  const redriving = runtime.redrive('count');
  await eventually(() => release !== undefined);
  await assert.rejects(grow(runtime, 4).finally(release), /a write of a redrive has not ended/);
  await redriving;
  await runtime.catchUp('count');
  await grow(runtime, 4);
  await feed();
  await assertCounts(each(3));
});

t('redriven events that wait refuse a growth, also if they are the first of their windows', async () => {
  await startOn('log');
  await failEachKey();
  await runtime.pause('count');
  await runtime.redrive('count');
  await assert.rejects(grow(runtime, 4), /delayed or redriven events/);
  await runtime.resume('count');
  await runtime.catchUp('count');
  await grow(runtime, 4);
  await feed();
  await assertCounts(each(2));
});

t('an erase that begins during a growth removes its keys from every partition, and no others', async () => {
  await startOn('log');
  await feed();
  const [erased, kept] = [KEYS.slice(0, 6), KEYS.slice(6)];
  assert.is(new Set(erased.map((key) => partitionOfKey(key, 4) >= 2)).size, 2, 'some move, and some stay');
  let erasing: Promise<unknown> | undefined;
  await growAfter(async () => {
    erasing = runtime.erase(erased, { topics: [] });
    await eventually(() => lines.some((line) => line.includes('an erase waits for a growth')));
  });
  await erasing;
  await runtime.stop();
  await startOn('log', 4);
  await feed();
  await assertCounts([...each(1, erased), ...each(2, kept)]);
});

for (const [partitions, lateKeys] of [
  [4, KEYS.filter((key) => partitionOfKey(key, 2) === 0)],
  // Each partition gets keys from both, and so the higher watermark.
  [3, KEYS],
] as const) {
  t(`after a growth from 2 to ${partitions}, a closed window stays closed, and late events are reported`, async () => {
    await startOn('log');
    await feed();
    const ahead = KEYS.filter((key) => partitionOfKey(key, 2) === 0);
    await feed(ahead, 15);
    await grow(runtime, partitions);
    await feed();
    assert.equal(runtime.pipelines.statusOf('count').discarded, { late: lateKeys.length });
    assert.match(lines.join('\n'), 'discards events (late)');
    await assertCounts([...KEYS.map((key) => `${key} ${lateKeys.includes(key) ? 1 : 2}`), ...each(1, ahead)]);
  });
}

t.run();
