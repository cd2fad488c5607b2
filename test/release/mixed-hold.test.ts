/** During a deploy, the hold and `merge` wait for feeders that the other release runs. A second ensemble of ours is Kafka. */

import { pathToFileURL } from 'node:url';
import { type KafkaSite, openKafkaSite } from '../support/kafka-site.ts';
import { builtRelease, entryFile, RELEASES, THIS_CHECKOUT } from '../support/releases.ts';
import { assert, suite } from '../support/suite.ts';
import { readVisible } from '../support/topic-progress.ts';

const t = suite('release/mixed-hold', { timeoutMs: 300_000 });
const OLD = await builtRelease(process.env.LAST_RELEASE ?? RELEASES['0.1.1']);
const ends: (() => unknown)[] = [];
t.after.each(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const at = (second: number) => ({ type: 't', time: new Date(Date.UTC(2020, 0, 1, 0, 0, second)).toISOString() });
const copying = (topic: string, to: string) => ({ name: topic, topic, operators: [{ use: 'map' }], to });
const COUNTING = {
  name: 'w',
  topic: 'a',
  operators: [{ use: 'window', options: { tumbling: { sizeMs: 10_000 } } }],
  to: 'out',
};
const MERGING = {
  ...COUNTING,
  topic: 'merged',
  generator: { use: 'merge', options: { inputs: [{ topic: 'a' }, { topic: 'b' }] } },
};

async function startPool(site: KafkaSite, root: string, name: string, pipelines: readonly object[]) {
  const { defineApp }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(root, '.')).href);
  const options = site.optionsOf(name);
  const flow: object = { topics: { many: {}, few: {}, a: {}, b: {} }, pipelines };
  const app = defineApp({ ...options, config: { ...options.config, ...flow }, log() {} });
  ends.push(() => app.stop());
  await app.start();
  return app;
}

for (const [title, feederRoot, readerRoot, reader, to] of [
  ['a window waits for feeders of 0.1.1', OLD, THIS_CHECKOUT, COUNTING, 'a'],
  ['a merge of 0.1.1 waits for feeders of this release', THIS_CHECKOUT, OLD, MERGING, 'b'],
] as const) {
  t(title, async () => {
    const site = await openKafkaSite(1);
    ends.push(() => site.close());
    const feeding = await startPool(site, feederRoot, 'feeding', [copying('many', 'a'), copying('few', to)]);
    await feeding.pause('many');
    await feeding.publish(
      'many',
      Array.from({ length: 3000 }, () => at(1)),
    );
    await feeding.publish('few', at(15));
    await feeding.catchUp('few');
    const counting = await startPool(site, readerRoot, 'counting', [reader]);
    await feeding.resume('many');
    await feeding.catchUp('many');
    await counting.catchUp('w');
    const counts: unknown[] = [];
    await readVisible(site.server, 'out', ({ event }) => counts.push((event.data as { count: number }).count));
    assert.equal(counts, [3000]);
  });
}

t.run();
