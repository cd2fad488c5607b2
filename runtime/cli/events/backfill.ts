/** `threadkeeper events backfill`: shows what a backfill replaces, runs it after confirmation, and shows its progress. */

import { setTimeout as pause } from 'node:timers/promises';
import type { BackfillReport } from '../../../core/events/backfill/report.ts';
import { countText } from '../../../core/kit/findings/finding.ts';
import { AdminClient, type RequestParameters } from '../../kit/admin/admin-client.ts';
import { type AskFlags, ask, asking } from '../base/asking.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';
import { progressOf } from '../base/progress.ts';

const PROGRESS_EVERY_MS = 500;
const CANCELLED = 'the backfill is cancelled. Nothing was changed, unless it had begun its switch, which it completes';

interface BackfillFlags extends AskFlags {
  /** An event time, in milliseconds since 1970. */
  readonly from?: number;
  readonly skipFailed: boolean;
  readonly dryRun: boolean;
  readonly yes: boolean;
}

/** @param table  or a stream, for all its tables */
export async function backfillTables(table: string, flags: BackfillFlags): Promise<number> {
  const { from: fromMs, skipFailed, dryRun, yes, json } = flags;
  const request = { pipeline: table, from: fromMs === undefined ? undefined : { timeMs: fromMs }, skipFailed };
  return await asking(flags.clientPort, async (client) => {
    const preview = await ask(client, 'pipelines.backfill', { ...request, dryRun: true });
    if (!json) console.log(describe(preview, fromMs));
    else if (!dryRun && !yes) console.error(describe(preview, fromMs));
    const isWanted = !dryRun && (yes || (await confirm('Compute this again, and replace it?')));
    const report = isWanted ? await withProgress(preview, flags, () => untilCtrlC(client, request)) : preview;
    if (json) console.log(JSON.stringify({ ...report, backfilled: isWanted }, null, 2));
    else if (isWanted) console.log(describeOutcome(report, preview));
    else console.log(`nothing was changed${dryRun ? '' : ': answer yes, or add --yes'}`);
    return isWanted || dryRun ? ExitCode.ok : ExitCode.failure;
  });
}

/** The process ends a backfill when its request's connection closes. */
async function untilCtrlC(client: AdminClient, request: RequestParameters): Promise<BackfillReport> {
  let isCancelled = false;
  const cancel = (): void => {
    isCancelled = true;
    client.close();
  };
  process.once('SIGINT', cancel);
  try {
    return await ask(client, 'pipelines.backfill', request);
  } catch (error) {
    throw isCancelled ? new Error(CANCELLED) : error;
  } finally {
    process.off('SIGINT', cancel);
  }
}

/** A connection has one request at a time, so the progress needs a second one. */
async function withProgress(
  { pipeline }: BackfillReport,
  { clientPort }: AskFlags,
  run: () => Promise<BackfillReport>,
): Promise<BackfillReport> {
  const watcher = await AdminClient.connect(clientPort);
  const line = progressOf((detail: string) => detail);
  const ended = new AbortController();
  const follow = async (): Promise<void> => {
    for (;;) {
      await pause(PROGRESS_EVERY_MS, undefined, { signal: ended.signal });
      const { notices } = await ask(watcher, 'status');
      const notice = notices?.find((one) => one.code === 'backfilling' && one.pipeline === pipeline);
      if (notice !== undefined) line.show(notice.detail);
    }
  };
  // If the process has ended, the backfill's own request reports that.
  const following = follow().catch(() => {});
  try {
    return await run();
  } finally {
    ended.abort();
    watcher.close();
    await following;
    line.end();
  }
}

function describe({ tables, steps, reads, calls, warnings }: BackfillReport, fromMs: number | undefined): string {
  return [
    ...tables.map((name) => `replaces: table ${name}`),
    ...steps.map((name) => `replaces: the state of step ${name}`),
    ...(fromMs === undefined
      ? []
      : [`keeps: the windows that begin before ${new Date(fromMs).toISOString()}, and keys without a new value`]),
    ...reads.map(({ topic, offsets }) => `reads again: up to ${countText(offsets, 'event')} of topic ${topic}`),
    ...calls.map((name) => `calls again: the service of step ${name}`),
    ...warnings.map((text) => `warning: ${text}`),
  ].join('\n');
}

function describeOutcome({ tables, changed, failed, warnings }: BackfillReport, preview: BackfillReport): string {
  return [
    ...warnings.filter((text) => !preview.warnings.includes(text)).map((text) => `warning: ${text}`),
    ...(failed === 0 ? [] : [`skipped ${countText(failed, 'failure')}`]),
    `backfilled ${tables.join(', ')}: ${countText(changed, 'value')} changed`,
  ].join('\n');
}
