/** `npm run soak -- workflows` and `workflows-kafka`: the run of faults/workflows.test.ts with as many runs as asked for. */

import { fanOutRun } from '../kills/fan-out-run.ts';
import { workflowsRun } from '../kills/workflows-run.ts';
import { startApacheKafka } from '../support/apache-kafka.ts';
import type { SoakOptions } from './options.ts';

const RUNS_PER_KILL = 1000;

export async function workflowsSoak(over: 'log' | 'kafka', { runs, seed }: SoakOptions): Promise<string | null> {
  const kafka = over === 'kafka' ? await startApacheKafka() : null;
  const kills = Math.max(3, Math.ceil(runs / RUNS_PER_KILL));
  const onKill = (ended: number) => process.stdout.write(`${ended} of ${runs} runs have ended: killed and deployed\n`);
  try {
    const { faults, counts } = await workflowsRun({ runs, kills, seed, brokers: kafka?.address, onKill });
    process.stdout.write(
      `${runs} runs through ${kills} kills and deploys: ${counts.done} done, ${counts.undone} undone, ${counts.stuck} with a dead letter for a removed undo; ${counts.repeatedSteps} uncommitted steps were repeated\n`,
    );
    const children = Math.ceil(runs / 2);
    const ofFanOut = await fanOutRun(children, kafka?.address);
    process.stdout.write(`one upload has fanned out to ${children} children, through a kill and two deploys\n`);
    return [...faults, ...ofFanOut].join('\n') || null;
  } finally {
    await kafka?.stop();
  }
}
