/** `threadkeeper status` and `threadkeeper debug`: print the state of a running process, or inject faults into it. */

import { BLOCKED_MS, blockedMainThread } from '../../core/kit/findings/finding.ts';
import type { RuntimeStatus } from '../app/services/health/runtime-status.ts';
import { settlesWithin } from '../kit/race-abort.ts';
import { type AskFlags, ask, asking, printAnswer } from './base/asking.ts';
import { ExitCode } from './base/exit-code.ts';
import { formatFinding, formatStatus } from './status.ts';
import { formatPipeline, statusOfPipeline } from './status-pipeline.ts';
import { formatSummary } from './status-summary.ts';

/** Longer lines are hard to read, however wide the terminal is. */
const COLUMNS_MAX = 100;

type Replica = number | 'leader';
type DebugFlags = Pick<AskFlags, 'clientPort'>;

interface StatusFlags extends AskFlags {
  readonly all: boolean;
}

export async function printStatus(name: string | undefined, flags: StatusFlags): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const response = ask(client, 'status');
    // The system accepts a connection also for a process that is blocked.
    if (!(await settlesWithin(response, BLOCKED_MS))) throw new Error(formatFinding(blockedMainThread(BLOCKED_MS)));
    console.log(textOf(await response, name, flags));
    return ExitCode.ok;
  });
}

function textOf(status: RuntimeStatus, name: string | undefined, { all, json }: StatusFlags): string {
  if (json) return JSON.stringify(name === undefined ? status : statusOfPipeline(status, name), null, 2);
  const { isTTY, columns } = process.stdout;
  // A terminal whose size was never set has 0 columns.
  const width = isTTY && !all ? Math.min(columns || COLUMNS_MAX, COLUMNS_MAX) : Infinity;
  if (name !== undefined) return formatPipeline(status, name, width);
  return width === Infinity ? formatStatus(status) : formatSummary(status, width);
}

export async function killReplica(replica: Replica, { clientPort }: DebugFlags): Promise<number> {
  const request = { name: 'kill', params: { replica } } as const;
  return await printAnswer({ clientPort, json: false }, request, (killed) => `killed replica ${killed}`);
}

export async function freezeReplica(replica: Replica, ms: number, { clientPort }: DebugFlags): Promise<number> {
  const request = { name: 'freeze', params: { replica, ms } } as const;
  return await printAnswer({ clientPort, json: false }, request, () => `replica ${replica} was frozen for ${ms} ms`);
}
