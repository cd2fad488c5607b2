/** Each round of cleaning finds a damaged segment again. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineApp } from 'threadkeeper';
import { eventually } from '../support/eventually.ts';
import { assert, suite } from '../support/suite.ts';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';

const t = suite('faults/damaged-segment-log');
const directory = makeTemporaryDirectory('damaged-segment-log');
t.after(() => directory.remove());

t('the log names a damaged segment once, and then counts', async () => {
  const lines: string[] = [];
  const compacted = { propagator: { use: 'log', options: { cleanup: 'compact', segmentBytes: 4096 } } };
  const topics = { a: compacted, b: compacted, c: compacted };
  const config = { ensemble: { dataDir: directory.path }, topics };
  const app = defineApp({ config, log: (_, text) => void lines.push(text) });
  const segmentOf = (topic: string) => join(directory.path, 'events', topic, '0', '00000000000000000000.log');
  const linesOf = (topic: string) => lines.filter((line) => line.includes(`${segmentOf(topic)} is not compacted`));
  const publish = (topic: string) => app.publish(topic, { type: 'row', partitionkey: 'k', data: 'x'.repeat(3000) });
  try {
    // The line of each further topic shows that another round has begun.
    for (const topic of Object.keys(topics)) {
      await publish(topic);
      writeFileSync(segmentOf(topic), readFileSync(segmentOf(topic)).fill('y', 1000, 1001));
      await publish(topic);
      await eventually(() => linesOf(topic).length > 0);
    }
  } finally {
    await app.close();
  }
  const [, ...later] = linesOf('a');
  assert.ok(later.length > 0 && later.every((line) => line.endsWith('like this left out)')), later.join('\n'));
});

t.run();
