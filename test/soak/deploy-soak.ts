/** `npm run soak -- deploy`: the run of faults/rolling-deploy.test.ts at full size, on Apache Kafka and Apache ZooKeeper. */

import { deployRun } from '../kills/deploy-run.ts';
import type { SoakOptions } from './options.ts';

export async function deploySoak({ runs, seconds }: SoakOptions): Promise<string | null> {
  const faults = await deployRun({
    servers: 'apache',
    endedJobs: runs,
    longMs: 1000 * seconds,
    onProgress: (text) => process.stdout.write(`${text}\n`),
  });
  if (faults.length > 0) return faults.join('\n');
  process.stdout.write('each job began once, unless its own process had stopped\n');
  return null;
}
