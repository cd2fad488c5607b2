/** `npm run soak -- backup`: the run of test/faults for as long as asked for. */

import { backupRun, describeRun } from '../kills/backup-run.ts';
import type { SoakOptions } from './options.ts';

export async function backupSoak({ seconds, seed }: SoakOptions): Promise<string | null> {
  const startMs = performance.now();
  const report = await backupRun({
    seed,
    wantsMore: () => performance.now() - startMs < seconds * 1000,
    hasKills: true,
    onBackup: ({ bytes, copiedBytes, pauseMs }, events) => {
      process.stdout.write(`${events} events, ${copiedBytes} of ${bytes} bytes copied, a pause of ${pauseMs} ms\n`);
    },
  });
  process.stdout.write(`${describeRun(report)}\n`);
  return report.faults.length === 0 ? null : report.faults.join('\n');
}
