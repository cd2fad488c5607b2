/** A merge whose Kafka and ensemble are far away: its commits grow, and stay exact through faults. */

import { mock } from 'node:test';
import { defineApp } from 'threadkeeper';
import type { ObservableClient } from 'threadkeeper/client';
import { type BatchSize, MergePace } from '../../core/events/time/merge-pace.ts';
import { KafkaWriter, LostCountError } from '../../plugins/propagators/kafka/producer.ts';
import { Checkpoint } from '../../runtime/pipelines/event-path/source/checkpoint.ts';
import { type DistantMerge, openDistantMerge } from '../support/distant-merge.ts';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('scenario/merge link', { timeoutMs: 180_000 });

const EVENTS = 20_000;
let site: DistantMerge;
t.after.each(async () => {
  mock.restoreAll();
  await site.close();
});

/** Each changes the version of a znode that the open transaction relies on, so the ensemble refuses its commit. */
async function spoilTransactions(client: ObservableClient, path: string): Promise<number> {
  let spoiled = 0;
  for (const name of (await client.getChildren(path)).children) {
    if (!path.endsWith('/transactions')) spoiled += await spoilTransactions(client, `${path}/${name}`);
    else {
      await client.setData(`${path}/${name}`, (await client.getData(`${path}/${name}`)).data);
      spoiled += 1;
    }
  }
  return spoiled;
}

/** A busy machine would decide by its own times. */
function fixCommitTime(tookMs: () => number): void {
  const { onStored } = MergePace.prototype;
  mock.method(MergePace.prototype, 'onStored', function (this: MergePace, batch: BatchSize) {
    onStored.call(this, batch, tookMs());
  });
}

t('each event comes once and in order, if large commits lose their responses or are refused', async () => {
  const commits: number[] = [];
  let spoiling = Promise.resolve(0);
  const faults = [
    () => (site.link.losing = 'checkpoint'),
    () => (spoiling = spoilTransactions(client, '/app')),
    () => (site.link.losing = 'ce_partitionkey'),
  ];
  const { publish } = Checkpoint.prototype;
  mock.method(Checkpoint.prototype, 'publish', function (this: Checkpoint, ...args: Parameters<typeof publish>) {
    const { length } = args[0].events;
    commits.push(length);
    if (length > 1000) faults.shift()?.();
    return publish.apply(this, args);
  });
  site = await openDistantMerge(defineApp, 2);
  const { app, link, server } = site;
  const client = server.client();
  await site.publish(EVENTS);
  fixCommitTime(() => 350);
  await app.resume('m');
  await eventually(async () => (await app.statusOf('m')).generated >= EVENTS, { everyMs: 200 });

  const seen: number[][] = [[], []];
  await eventually(async () => {
    for (const numbers of seen) numbers.length = 0;
    await readVisible(server, 'out', ({ event, partition }) =>
      seen[partition]?.push((event.data as { number: number }).number),
    );
    return seen.flat().length >= EVENTS;
  });
  assert.equal([seen.flat().length, new Set(seen.flat()).size], [EVENTS, EVENTS]);
  for (const numbers of seen) assert.ok(numbers.every((number, at) => number > (numbers[at - 1] ?? -1)));
  assert.ok(commits.length <= 8, `commits: ${commits}`);
  assert.equal([faults.length, link.losing, (await spoiling) > 0], [0, null, true], `commits: ${commits}`);
});

t('if Kafka keeps aborting a large commit, the merge continues with usual ones', async () => {
  site = await openDistantMerge(defineApp, 1);
  const { app, server } = site;
  await site.publish(5000);
  let aborts = 0;
  const { writeAll } = KafkaWriter.prototype;
  mock.method(KafkaWriter.prototype, 'writeAll', function (this: KafkaWriter, ...args: Parameters<typeof writeAll>) {
    if (args[0].length <= 1000) return writeAll.apply(this, args);
    aborts += 1;
    return Promise.reject(new LostCountError('PRODUCER_FENCED'));
  });
  fixCommitTime(() => (aborts === 0 ? 350 : 3000));
  await app.resume('m');
  await eventually(async () => aborts > 5 || (await app.statusOf('m')).generated >= 5000, { everyMs: 200 });
  assert.is(aborts, 2);
  await eventually(async () => {
    const numbers: number[] = [];
    await readVisible(server, 'out', ({ event }) => numbers.push((event.data as { number: number }).number));
    assert.ok(numbers.every((number, at) => number === at));
    return numbers.length === 5000;
  });
});

t.run();
