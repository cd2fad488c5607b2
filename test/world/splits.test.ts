/** Each cause of a split meets each point of a short job's life. Seeds pick only a few of these pairs. */

import { assert, suite } from '../support/suite.ts';
import type { Step } from './contracts.ts';
import { play } from './play.ts';
import { CAUSES, POINTS } from './work/splits.ts';

const t = suite('world/splits');

const steps = Object.keys(CAUSES).flatMap((cause) =>
  Object.keys(POINTS).map(
    (point, at): Step => ({
      kind: 'split',
      afterMs: 2000,
      args: { cause, point, lagMs: 0, partitions: 4 + at, via: 0, waitsForStart: true },
    }),
  ),
);

for (const threads of [0, 1])
  t(`a short job keeps its promises through every split, with ${threads} worker threads`, async () => {
    const lines: string[] = [];
    const mix = { site: 'log', kinds: ['split'], settings: 1, threads };
    const { failure, leniency } = await play({ seed: 1, mix, steps }, (line) => lines.push(line));
    const trace = lines.join('\n');
    assert.is(failure?.message, undefined);
    assert.is(/begins on a worker thread/.test(trace), threads > 0);
    assert.match(trace, /topic ping has grown from 9 to 10 partitions/);
    // So a kill has come between a job's return and its commit.
    assert.ok(leniency?.uses.includes('a repeat after the death of its process'));
  });

t.run();
