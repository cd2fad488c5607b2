/** `npm run soak -- workflows`, `workflows-kafka` and `fan-out`: the runs of faults/workflows.test.ts, at full size. */

import { fanOutRun } from '../kills/fan-out-run.ts';
import { workflowsRun } from '../kills/workflows-run.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import type { SoakOptions } from './options.ts';

/** After a kill, Kafka waits about 20 s for the old process's session and transactions. */
const RUNS_PER_KILL = { log: 1000, kafka: 4000 };

export async function workflowsSoak(over: 'log' | 'kafka', { runs, seed }: SoakOptions): Promise<string | null> {
  const kafka = over === 'kafka' ? await startApacheKafka() : null;
  const kills = Math.max(3, Math.ceil(runs / RUNS_PER_KILL[over]));
  const onKill = (ended: number) => process.stdout.write(`${ended} of ${runs} runs have ended: killed and deployed\n`);
  try {
    const { faults, counts } = await workflowsRun({ runs, kills, seed, brokers: kafka?.address, onKill });
    process.stdout.write(
      `${runs} runs through ${kills} kills and deploys: ${counts.done} done, ${counts.undone} undone; ${counts.repeatedSteps} uncommitted steps were repeated\n`,
    );
    return faults.join('\n') || null;
  } finally {
    await kafka?.stop();
  }
}

export async function fanOutSoak({ runs }: SoakOptions): Promise<string | null> {
  const faults = await fanOutRun(runs);
  if (faults.length > 0) return faults.join('\n');
  process.stdout.write(`one upload has fanned out to ${runs} children, through a kill and two deploys\n`);
  return null;
}
