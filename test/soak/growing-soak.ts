/** `npm run soak -- growing`: real processes share a workflow on Apache Kafka and Apache ZooKeeper, while its topic grows. */

import { growingRun } from '../kills/growing-run.ts';
import type { SoakOptions } from './options.ts';

export async function growingSoak({ runs, seed }: SoakOptions): Promise<string | null> {
  const faults = await growingRun({
    servers: 'apache',
    runs,
    seed,
    disturbances: ['grow', 'deploy', 'deploy', 'kill', 'kill', 'erase'],
    onProgress: (text) => process.stdout.write(`${text}\n`),
  });
  if (faults.length > 0) return faults.join('\n');
  process.stdout.write('each run has counted its events once and in order, and only kills have repeated steps\n');
  return null;
}
