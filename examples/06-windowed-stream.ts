/**
 * Windows over a stream: readings of two sensors go in, and the mean of each minute comes out, across a restart.
 *
 * The state of the windows is in a change log beside the topic. The minute that was open when the program ended is closed by the next
 * run, with the readings of both runs, each counted once.
 * Run it: node dist/examples/06-windowed-stream.js
 */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { firstValueFrom, take, tap, toArray } from 'rxjs';
import { start } from 'threadkeeper';

const dataDir = await mkdtemp(join(tmpdir(), 'threadkeeper-windows-'));
const window = {
  tumbling: { sizeMs: 60_000 },
  aggregates: { mean: { by: 'mean', of: 'data' }, readings: { by: 'count' } },
};
const config = {
  ensemble: { clientPort: 0, dataDir },
  pipelines: [
    {
      name: 'minutes',
      topic: 'readings',
      operators: [{ use: 'window', options: window }],
      to: 'means',
    },
  ],
};

/** The readings of both sensors at a second of the hour. */
const readings = (second: number) =>
  ['attic', 'cellar'].map((partitionkey, base) => {
    const time = new Date(Date.UTC(2024, 0, 1, 12, 0, second)).toISOString();
    return { type: 'temperature', partitionkey, time, data: 10 + 10 * base + (second % 5) };
  });
const between = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, index) => readings(from + index)).flat();

const morning = await start({ config });
await morning.publish('readings', between(0, 90));
await morning.pipelines.drain('minutes');
await morning.close();
console.log('the program ended in the middle of the second minute');

const evening = await start({ config });
const means = firstValueFrom(
  evening.events('means').pipe(
    tap(({ partitionkey, time, data }) => console.log(partitionkey, 'until', time, JSON.stringify(data))),
    take(2),
    toArray(),
  ),
);
await evening.publish('readings', between(90, 121));
await means;
await evening.close();
await rm(dataDir, { recursive: true });
