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
  const config = { ensemble: { dataDir: directory.path }, topics: { rows: compacted } };
  const app = defineApp({ config, log: (_, text) => void lines.push(text) });
  const segmentAt = (offset: number) =>
    join(directory.path, 'events/rows/0', `${String(offset).padStart(20, '0')}.log`);
  const linesOf = (segment: string) => lines.filter((line) => line.includes(`${segment} is not compacted`));
  const beginSegment = () => app.publish('rows', { type: 'row', partitionkey: 'k', data: 'x'.repeat(3000) });
  try {
    await beginSegment();
    // A pass reads only the segments that were full when it began. So the second line shows that the first segment was read again.
    for (const segment of [segmentAt(0), segmentAt(1)]) {
      writeFileSync(segment, readFileSync(segment).fill('y', 1000, 1001));
      await beginSegment();
      await eventually(() => linesOf(segment).length > 0);
    }
  } finally {
    await app.close();
  }
  const [, ...later] = linesOf(segmentAt(0));
  assert.ok(later.length > 0 && later.every((line) => line.endsWith('like this left out)')), later.join('\n'));
});

t.run();
