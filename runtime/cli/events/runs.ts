/** `threadkeeper events runs`: lists, counts, retries, cancels, removes, pauses and upgrades the runs of a workflow or a job. */

import { ENDED_STATUSES } from '../../../core/events/entries/run-kind.ts';
import type { PageRequest } from '../../../core/events/state/state-pages.ts';
import { isCancelledWithAll, type RunPhase, type RunRow } from '../../app/api/requests/listed-runs.ts';
import { listPages } from '../../events/shared/list-pages.ts';
import type { AdminClient } from '../../kit/admin/admin-client.ts';
import { wallMs } from '../../kit/clock.ts';
import { type AskFlags, ask, asking, UsageError } from '../base/asking.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable, printable } from '../base/printing.ts';
import { checkLabels, hasAllLabels } from './old-runs.ts';
import { changeFlow } from './pipelines.ts';
import { printRows } from './state.ts';
import { explainUnchangedRuns } from './unchanged-runs.ts';

const CHANGES_AT_ONCE = 100;

interface Selection {
  readonly status?: string;
  readonly prefix?: string | undefined;
  readonly problems?: true | undefined;
  readonly phase?: RunPhase | undefined;
  readonly after?: string;
  readonly reverse?: true;
}

export async function printRuns(
  pipeline: string,
  flags: AskFlags & Selection & { readonly limit: number; readonly stack?: true },
): Promise<number> {
  return await asking(flags.clientPort, async (client) => {
    const found: RunRow[] = [];
    for await (const run of runsOf(client, pipeline, flags, flags.limit + 1)) if (found.push(run) > flags.limit) break;
    const cells = ({ key, status, startedAtMs, waitsFor, error }: RunRow) => [
      key,
      status,
      startedAtMs === null ? '-' : new Date(startedAtMs).toISOString(),
      waitsFor ?? '-',
      error ?? '-',
    ];
    const advice = `continue with --after ${JSON.stringify(found[flags.limit - 1]?.key)}`;
    printRows(found, flags, { heads: ['key', 'status', 'started', 'waits for', 'error'], cells }, advice);
    for (const { key, stack } of flags.stack && !flags.json ? found.slice(0, flags.limit) : [])
      if (stack !== null) console.log(['', `${key}:`, ...stack.split('\n')].map(printable).join('\n'));
    return ExitCode.ok;
  });
}

export async function countRuns(
  pipeline: string,
  { clientPort, json, prefix, by = 'status' }: AskFlags & Selection & { readonly by?: 'status' | 'phase' },
): Promise<number> {
  return await asking(clientPort, async (client) => {
    const counts = await (by === 'phase' ? countPhases : countStatuses)(client, pipeline, prefix);
    const rows = [...counts].sort().map(([status, count]) => [printable(status), String(count)]);
    console.log(json ? JSON.stringify(Object.fromEntries(counts), null, 2) : formatTable([by, 'runs'], rows));
    return ExitCode.ok;
  });
}

async function countStatuses(client: AdminClient, pipeline: string, prefix: string | undefined) {
  const { byStatus, unlabeled } = await ask(client, 'runs.count', { pipeline, prefix });
  const counts = new Map(unlabeled > 0 ? [] : Object.entries(byStatus));
  for await (const { status } of unlabeled > 0 ? runsOf(client, pipeline, { prefix }) : [])
    counts.set(status, (counts.get(status) ?? 0) + 1);
  return counts;
}

async function countPhases(client: AdminClient, pipeline: string, prefix: string | undefined) {
  checkLabels('--by phase', pipeline, await ask(client, 'runs.count', { pipeline }));
  const [overview] = await ask(client, 'runs.overview', { pipeline, prefix });
  return new Map<string, number>(Object.entries(overview?.byPhase ?? {}));
}

export async function pauseRuns(pipeline: string, flags: AskFlags): Promise<number> {
  const done = `${pipeline} is paused: no job or step begins until you resume it`;
  return await changeFlow('pipelines.pause', { pipeline, only: 'tasks' }, flags, () => done);
}

export async function retryRuns(
  pipeline: string,
  flags: ChangeFlags & { readonly withVersion?: number },
): Promise<number> {
  const { clientPort, json, key, prefix, phase, problems, all, withVersion: version } = flags;
  return await asking(clientPort, async (client) => {
    // An empty prefix is probably a script's unset variable.
    if (!key && !prefix && !all && !((problems || phase) && prefix === undefined))
      throw new UsageError('choose the runs with --problems, --phase, --key, --prefix or --all');
    if (!key && (phase || version))
      checkLabels(phase ? '--phase' : '--with-version', pipeline, await ask(client, 'runs.count', { pipeline }));
    const selections = problems ? [{ prefix, problems }] : ['failed', 'held'].map((status) => ({ prefix, status }));
    const which = {
      pipeline,
      prefix,
      phase,
      problems: problems === true,
      ...(version && { version, onlyAdvised: false }),
    };
    let retried = 0;
    try {
      const keys = key ? [key] : [];
      if (!key && (await hasAllLabels(client, pipeline))) ({ retried } = await ask(client, 'runs.retryAll', which));
      else if (!key)
        for (const one of selections) for await (const run of runsOf(client, pipeline, one)) keys.push(run.key);
      while (keys.length > 0) {
        const some = keys.splice(0, CHANGES_AT_ONCE);
        retried += (await ask(client, 'runs.retry', { pipeline, keys: some, version })).retried;
      }
    } catch (error) {
      if (retried > 0) console.error(`at least ${retried} runs were retried before this error`);
      throw error;
    }
    const wanted = version
      ? `open run that can change to version ${version}`
      : "failed job, no held run, and none in a backoff. A workflow's failed run is final: start a new one";
    if (key && retried === 0) throw new Error(`key ${printable(key)} of ${pipeline} has no ${wanted}`);
    const text = `retried ${retried} ${retried === 1 ? 'run' : 'runs'} of ${pipeline}`;
    console.log(json ? JSON.stringify({ pipeline, retried }) : text);
    if (retried === 0) await explainUnchangedRuns(client, 'retry', pipeline, flags);
    return ExitCode.ok;
  });
}

type ChangeFlags = AskFlags & Selection & { readonly key?: string; readonly all?: true; readonly yes?: true };

/** An empty prefix is probably a script's unset variable. */
function checkChoice({ key, prefix, status, phase, all }: ChangeFlags): void {
  if (key || prefix || all || ((status || phase) && prefix === undefined)) return;
  throw new UsageError('choose the runs with --key, --prefix, --status or --all');
}

export async function cancelRuns(
  pipeline: string,
  flags: ChangeFlags & { readonly undo: boolean; readonly keepRunning?: true },
): Promise<number> {
  const { key, prefix, status, phase, undo, keepRunning, yes } = flags;
  return await asking(flags.clientPort, async (client) => {
    checkChoice(flags);
    // A key may get another run while you read the question.
    const filter = { pipeline, status, phase, keepRunning, ...(!undo && { undo }), untilMs: key ? null : wallMs() };
    const keys = key ? [key] : [];
    const canDecide = !key && (await hasAllLabels(client, pipeline));
    for await (const run of key ? [] : runsOf(client, pipeline, flags)) {
      if (isCancelledWithAll(run, status ?? phase) || (!undo && run.canSkipUndo)) keys.push(run.key);
      // Jobs keep beginning while we count, and only the question needs their number.
      if (yes && canDecide && keys.length > CHANGES_AT_ONCE) break;
    }
    const runs = (count: number): string => `${count} ${count === 1 ? 'run' : 'runs'} of ${pipeline}`;
    const counted = `${keepRunning ? 'up to ' : ''}${runs(keys.length)}`;
    const question = undo ? `Cancel and undo ${counted}?` : `Cancel ${counted} without undo?`;
    if (!key && !yes && keys.length > 0 && !(await confirm(question)))
      throw new Error('nothing was cancelled: answer yes, or add --yes');
    let [cancelled, stored] = [0, 0];
    try {
      // You have confirmed a count. As long as one request can name those runs, no others join them.
      const isByFilter = canDecide && keys.length > CHANGES_AT_ONCE;
      // Without a question, it covers all earlier starts, also those that get their start times only now.
      const all = { ...filter, prefix, ...(yes && { untilMs: null }) };
      if (isByFilter) ({ cancelled, stored = 0 } = await ask(client, 'runs.cancelAll', all));
      while (!isByFilter && keys.length > 0) {
        const changed = await ask(client, 'runs.cancel', { ...filter, keys: keys.splice(0, CHANGES_AT_ONCE) });
        cancelled += changed.cancelled;
        stored += changed.stored ?? 0;
      }
    } catch (error) {
      if (cancelled + stored > 0) console.error(`at least ${cancelled + stored} runs got a cancel before this error`);
      throw error;
    }
    if (key && cancelled + stored === 0) throw new Error(`key ${printable(key)} of ${pipeline} has no run to cancel`);
    const text = `cancelled ${runs(cancelled)}${stored > 0 ? `. It is paused: ${stored} more get their cancels when you resume it` : ''}`;
    console.log(flags.json ? JSON.stringify({ pipeline, cancelled, ...(stored > 0 && { stored }) }) : text);
    if (cancelled + stored === 0) await explainUnchangedRuns(client, 'cancel', pipeline, flags);
    return ExitCode.ok;
  });
}

export async function removeRuns(pipeline: string, flags: ChangeFlags): Promise<number> {
  const { key } = flags;
  return await asking(flags.clientPort, async (client) => {
    checkChoice(flags);
    const { removed } = key
      ? await ask(client, 'runs.remove', { pipeline, keys: [key] })
      : await removeSelection(client, pipeline, flags);
    if (key && removed === 0)
      throw new Error(`key ${printable(key)} of ${pipeline} has no ended run, or an open parent still needs it`);
    const text = `removed ${removed} ${removed === 1 ? 'run' : 'runs'} of ${pipeline}`;
    console.log(flags.json ? JSON.stringify({ pipeline, removed }) : text);
    if (removed === 0) await explainUnchangedRuns(client, 'remove', pipeline, flags);
    return ExitCode.ok;
  });
}

async function removeSelection(client: AdminClient, pipeline: string, { prefix, status, yes }: ChangeFlags) {
  if (yes) return await ask(client, 'runs.removeAll', { pipeline, prefix, status });
  // Further runs may start while you read the question.
  const untilMs = wallMs();
  const { byStatus } = await ask(client, 'runs.count', { pipeline, prefix });
  const statuses: readonly string[] = status === undefined ? ENDED_STATUSES : [status];
  const count = statuses.reduce((sum, one) => sum + (byStatus[one] ?? 0), 0);
  if (count === 0) return { removed: 0 };
  if (!(await confirm(`Delete ${count} ended ${count === 1 ? 'run' : 'runs'} of ${pipeline} for good?`)))
    throw new Error('nothing was removed: answer yes, or add --yes');
  return await ask(client, 'runs.removeAll', { pipeline, prefix, status, untilMs });
}

/** If some runs have no labels, the index would miss them, so this reads all. */
async function* runsOf(
  client: AdminClient,
  pipeline: string,
  { status, phase, problems, prefix, after, reverse }: Selection,
  pageMax = Infinity,
): AsyncGenerator<RunRow> {
  const { unlabeled } = await ask(client, 'runs.count', { pipeline });
  if (phase !== undefined) checkLabels('--phase', pipeline, { unlabeled });
  const filter = { pipeline, phase, reverse, ...(unlabeled > 0 ? {} : { status, problems }) };
  const pageOf = (page: PageRequest) =>
    ask(client, 'runs.list', { ...filter, ...page, limit: Math.min(page.limit, pageMax) });
  for await (const run of listPages(pageOf, { prefix, after }))
    if ((status === undefined || run.status === status) && (!problems || run.hasProblem)) yield run;
}
