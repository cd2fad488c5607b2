/** `npm run soak -- <name>`: the long form of what CI does briefly. Ends with 0, or with 1 and what went wrong. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { JUMPING_CLOCK } from '../kills/hardships.ts';
import { accountsSoak } from './accounts-soak.ts';
import { backupSoak } from './backup-soak.ts';
import { busySoak } from './busy-soak.ts';
import { clusterSoak } from './cluster/phases.ts';
import { deploySoak } from './deploy-soak.ts';
import { differentialSoak } from './differential-soak.ts';
import { exactlyOnceSoak } from './exactly-once-soak.ts';
import { exitsSoak } from './exits-soak.ts';
import { framesSoak } from './frames-soak.ts';
import { gapsSoak } from './gaps-soak.ts';
import { growingSoak } from './growing-soak.ts';
import { keyedStateSoak } from './keyed-state-soak.ts';
import { idleSoak, interopSoak, memorySoak, seedsSoak, worldSoak } from './longer-tests.ts';
import { HELP, parseOptions, type SoakOptions, UsageError } from './options.ts';
import { pressureSoak } from './pressure-soak.ts';
import { scaleSoak } from './scale-soak.ts';
import { sharedPartitionsSoak } from './shared-partitions-soak.ts';
import { tasksSoak } from './tasks-soak.ts';
import { fanOutSoak, workflowsSoak } from './workflows-soak.ts';
import { yearSoak } from './year-soak.ts';

/** Each resolves to what went wrong, or null. */
const SOAKS: Readonly<Record<string, (options: SoakOptions) => Promise<string | null>>> = {
  world: worldSoak,
  seeds: seedsSoak,
  idle: idleSoak,
  memory: memorySoak,
  differential: differentialSoak,
  interop: interopSoak,
  frames: framesSoak,
  pressure: pressureSoak,
  scale: scaleSoak,
  gaps: gapsSoak,
  busy: busySoak,
  backup: backupSoak,
  accounts: accountsSoak,
  'exactly-once': exactlyOnceSoak,
  'keyed-state': (options) => keyedStateSoak('log', options),
  'keyed-state-kafka': (options) => keyedStateSoak('kafka', options),
  'shared-partitions': sharedPartitionsSoak,
  tasks: (options) => tasksSoak('log', options),
  'tasks-kafka': (options) => tasksSoak('kafka', options),
  'fan-out': fanOutSoak,
  workflows: (options) => workflowsSoak('log', options),
  'workflows-kafka': (options) => workflowsSoak('kafka', options),
  cluster: clusterSoak,
  growing: growingSoak,
  deploy: deploySoak,
  exits: exitsSoak,
  year: yearSoak,
};

/** The same command once more: node hears what all its threads are to load when it starts, and not later. */
async function againUnderJumpingClock(): Promise<number> {
  const env = { ...process.env, NODE_OPTIONS: JUMPING_CLOCK };
  const child = spawn(process.execPath, process.argv.slice(1), { env, stdio: 'inherit' });
  process.once('exit', () => child.kill());
  const [exitCode] = await once(child, 'exit');
  return typeof exitCode === 'number' ? exitCode : 1;
}

async function main(args: readonly string[]): Promise<number> {
  if (args.length === 0 || args.includes('--help')) {
    process.stdout.write(HELP);
    return 0;
  }
  const options = parseOptions(args);
  const soak = Object.entries(SOAKS).find(([name]) => name === options.name)?.[1];
  if (soak === undefined) {
    throw new UsageError(`no soak "${options.name}": there are ${Object.keys(SOAKS).join(', ')}`);
  }
  if (options.fewDescriptors && options.name !== 'exactly-once') {
    throw new UsageError('--few-descriptors is for exactly-once: the other soaks are one process with what they test');
  }
  if (options.clockJumps && process.env.NODE_OPTIONS !== JUMPING_CLOCK) return await againUnderJumpingClock();
  const failure = await soak(options);
  if (failure === null) return 0;
  process.stdout.write(`${failure}\n`);
  return 1;
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  process.stderr.write(
    `${error instanceof UsageError ? error.message : error instanceof Error ? error.stack : error}\n`,
  );
  process.exitCode = error instanceof UsageError ? 2 : 1;
}
