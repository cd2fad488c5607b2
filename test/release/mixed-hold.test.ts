/** During a deploy, the hold and `merge` wait for feeders that the other release runs. A second ensemble of ours is Kafka. */

import { join } from 'node:path';
import { eventually } from '../support/eventually.ts';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, RELEASES } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { ThreadkeeperProcess } from '../support/threadkeeper-process.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('release/mixed-hold', { timeoutMs: 200_000 });
/** Release 0.1.1 has `merge`, but no hold. */
const ROOTS = { 'the last release': await builtRelease(), 'release 0.1.1': await builtRelease(RELEASES['0.1.1']) };
const PATIENCE = { withinMs: 60_000, everyMs: 100 };

let site: KafkaSite;
let old: ThreadkeeperProcess | undefined;
t.before.each(async () => {
  site = await openKafkaSite(1);
});
t.after.each(async () => {
  await old?.kill9();
  await site.close();
});

const at = (second: number) => ({ type: 't', time: new Date(Date.UTC(2020, 0, 1, 0, 0, second)).toISOString() });
const BACKLOG = Array.from({ length: 3000 }, () => at(1));
const copying = (topic: string, to: string) => ({ name: topic, topic, operators: [{ use: 'map' }], to });
const WINDOW = { use: 'window', options: { tumbling: { sizeMs: 10_000 } } };
const COUNTING = { name: 'w', topic: 'a', operators: [WINDOW], to: 'out' };

function optionsOf(name: string, pipelines: readonly object[]) {
  const options = site.optionsOf(name);
  const flow: object = { topics: { many: {}, few: {}, a: {}, b: {}, out: {} }, pipelines };
  return { ...options, config: { ...options.config, ...flow } };
}

async function startOld(root: string, ...pipelines: readonly object[]): Promise<void> {
  const main = join(import.meta.dirname, 'mixed-pool.js');
  const process = new ThreadkeeperProcess([root, JSON.stringify(optionsOf('old', pipelines))], {
    cwd: site.path,
    main,
  });
  old = process;
  await eventually(() => process.stdout.includes('working'), PATIENCE);
}

async function firstCount(): Promise<unknown> {
  const counts: unknown[] = [];
  await eventually(async () => {
    await readVisible(site.server, 'out', ({ event }) => counts.push((event.data as { count: number }).count));
    return counts.length > 0;
  }, PATIENCE);
  return counts[0];
}

for (const [release, root] of Object.entries(ROOTS)) {
  t(`a window waits for feeders of ${release}`, async () => {
    await startOld(root, copying('many', 'a'), copying('few', 'a'));
    const counting = await site.startApp('new', optionsOf('new', [COUNTING]));
    await counting.publish('many', BACKLOG);
    await counting.publish('few', at(15));
    assert.is(await firstCount(), BACKLOG.length);
  });

  t(`a merge of ${release} waits for feeders of this one`, async () => {
    const feeding = await site.startApp('new', optionsOf('new', [copying('many', 'a'), copying('few', 'b')]));
    await feeding.pause('many');
    await feeding.publish('many', BACKLOG);
    await feeding.publish('few', at(15));
    const generator = { use: 'merge', options: { inputs: [{ topic: 'a' }, { topic: 'b' }] } };
    await startOld(root, { ...COUNTING, topic: 'merged', generator });
    await feeding.resume('many');
    assert.is(await firstCount(), BACKLOG.length);
  });
}

t.run();
