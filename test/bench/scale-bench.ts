/** Whether memory and the time of a restart grow with the number of keys. The soak of the same name also checks their effects. */

import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { liveUntil } from '../soak/scale-soak.ts';
import { conditions, showConditions } from './conditions.ts';
import type { BenchOptions } from './options.ts';
import { recordSection } from './record.ts';
import { markdownTable, showNumber } from './spread.ts';

const METHOD =
  'Each key has 200 bytes of state and a timer. The heap is limited to 256 MiB. The time depends on the moment of the kill.';

export async function scaleBench({ directory, keys, record }: BenchOptions): Promise<void> {
  const taken = conditions(directory);
  const table = [['keys', 'most MiB while storing (PSS)', 'from `kill -9` to the first reply, s', 'MiB then']];
  for (const count of [Math.ceil(keys / 10), keys]) table.push(await measure(count, directory));
  const text = ['## Many keys', showConditions(taken), METHOD, markdownTable(table)].join('\n\n');
  process.stdout.write(`${text}\n`);
  if (record) recordSection('scale', text);
}

async function measure(count: number, parent: string): Promise<string[]> {
  const directory = mkdtempSync(join(parent, 'threadkeeper-scale-'));
  const live = (life: 'fill' | 'look') => liveUntil([directory, 'keys', life, String(count)], () => true);
  try {
    const filled = await live('fill');
    const { killedMs, peakMiB, held } = await live('look');
    if (held !== count) throw new Error(`${held} of ${count} keys were there after the kill`);
    return [
      count.toLocaleString('en'),
      ...[filled.peakMiB, (killedMs - filled.killedMs) / 1000, peakMiB].map(showNumber),
    ];
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
