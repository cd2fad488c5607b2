/** `threadkeeper events runs check FILE`: replays the open runs with a module's workflows, and exits with 1 if a deploy would hold one. */

import { ConfigError, messageOf, PluginError } from '../../../core/kit/errors.ts';
import type { CheckReport, RunGroup } from '../../../plugins/runs/check.ts';
import { readFromWorker } from '../../app/start/define-app/worker-reader.ts';
import { AmbiguousProcessError } from '../../kit/admin/admin-client.ts';
import { UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { printable } from '../base/printing.ts';
import { progressOf } from '../base/progress.ts';
import { namedProcess, type ProcessFlags } from '../base/stopped-process.ts';
import { type Target, workflowsIn } from './checked-module.ts';

type Report = CheckReport & { readonly pipeline: string };

export async function checkRuns(file: string, flags: ProcessFlags & { readonly json: boolean }): Promise<number> {
  const reports: Report[] = [];
  // What the module prints must not get between our lines, or into the JSON.
  const { log: print, info } = console;
  Object.assign(console, { log: console.error, info: console.error });
  try {
    const targets = await workflowsIn(file, namedProcess(flags) ?? undefined);
    if (targets.length === 0)
      throw new UsageError(`${file} has no workflow: export one, or pass it to defineApp there`);
    for (const target of targets) {
      const report = await checkOne(target);
      reports.push(report);
      if (!flags.json) print(linesOf(report).map(printable).join('\n'));
    }
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return exitCodeOf(error);
  } finally {
    Object.assign(console, { log: print, info });
  }
  if (flags.json) print(JSON.stringify(reports, null, 2));
  return reports.some(({ misfits }) => misfits.length > 0) ? ExitCode.failure : ExitCode.ok;
}

async function checkOne({ app, workflow, pipeline, topic, options }: Target): Promise<Report> {
  const check = workflow.runs?.check;
  if (check === undefined)
    throw new UsageError(`an older copy of threadkeeper has defined ${pipeline}: upgrade that copy`);
  const progress = progressOf((checked: number) => `checking ${pipeline}: ${runs(checked)} so far`);
  const request = { pipeline, topic, handler: { options }, onProgress: progress.show };
  try {
    return { pipeline, ...(await readFromWorker(app, (source) => check({ ...request, source }))) };
  } finally {
    progress.end();
  }
}

/** Only a misfit gives 1, so that a script can tell it from a check that has not taken place. */
function exitCodeOf(error: unknown): ExitCode {
  if (error instanceof PluginError) return ExitCode.pluginFailed;
  const isUsage = [UsageError, ConfigError, AmbiguousProcessError, TypeError].some((type) => error instanceof type);
  return isUsage ? ExitCode.usage : ExitCode.cannotConnect;
}

function linesOf({ pipeline, checked, misfits, changedMatches, unchecked }: Report): readonly string[] {
  const held = misfits.reduce((sum, { count }) => sum + count, 0);
  return [
    `${pipeline}: checked ${runs(checked)}, of which ${held || 'none'} would be held`,
    ...misfits.flatMap((group) => linesOfGroup('misfit', group)),
    ...changedMatches.flatMap((group) => linesOfGroup('changed match', group)),
    ...unchecked.flatMap((group) => linesOfGroup('unchecked', group)),
  ];
}

function linesOfGroup(kind: string, { reason, count, keys }: RunGroup): readonly string[] {
  const more = count > keys.length ? ` and ${count - keys.length} more` : '';
  return [`  ${kind}, ${runs(count)}: ${reason}`, `    ${keys.join(', ')}${more}`];
}

function runs(count: number): string {
  return `${count} ${count === 1 ? 'run' : 'runs'}`;
}
