/**
 * `threadkeeper config plan`, `apply`, `rollback` and `history`: the configuration of a running process. Another configuration is
 * applied as a whole or not at all, and only if nobody else has applied one since it was planned.
 *
 * Exit codes: 0 success, or nothing to do; 1 another configuration was applied meanwhile, or this one failed and was rolled back; 2 a
 * configuration that `start` would refuse; 4 a plugin failed.
 */

import { resolve } from 'node:path';
import type { PipelineChange, PlanStep } from '../../../core/events/plan/plan.ts';
import type { EntryHead } from '../../app/config/live/config-entry.ts';
import type { ConfigPlan } from '../../app/config/live/live-config.ts';
import { userName } from '../../kit/user-name.ts';
import { type AskFlags, ask, asking, printAnswer } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { formatTable, printable } from '../base/printing.ts';

/** Characters of a digest in the history. */
const DIGEST_SHOWN = 12;

interface ApplyFlags extends AskFlags {
  readonly dryRun: boolean;
  readonly comment?: string;
}

/** A file, a number of the history, or neither: the file that the process was started with. */
type Source = { readonly file?: string | undefined } | { readonly to: number };

/** Prints what applying a file would change, and changes nothing. */
export async function planConfig(file: string | undefined, { clientPort, json }: AskFlags): Promise<number> {
  return await asking(clientPort, async (client) => {
    const { fingerprint: _, changes: __, ...plan } = await ask(client, 'config.plan', paramsOf({ file }));
    console.log(json ? JSON.stringify(plan, null, 2) : formatPlan(plan));
    return plan.refusals.length === 0 ? ExitCode.ok : ExitCode.usage;
  });
}

export async function applyConfig(file: string | undefined, flags: ApplyFlags): Promise<number> {
  return await apply({ file }, flags);
}

/** Applies an earlier configuration again. @param to  its number in the history */
export async function rollBackConfig(to: number, flags: ApplyFlags): Promise<number> {
  return await apply({ to }, flags);
}

async function apply(source: Source, flags: ApplyFlags): Promise<number> {
  const { clientPort, dryRun, comment, json } = flags;
  const params = paramsOf(source);
  return await asking(clientPort, async (client) => {
    const { fingerprint, changes: _, ...plan } = await ask(client, 'config.plan', params);
    const isRefused = plan.refusals.length > 0;
    if (!json) console.log(formatPlan(plan));
    if (dryRun || isRefused || plan.steps.length === 0) {
      if (json) console.log(JSON.stringify({ ...plan, changed: false }, null, 2));
      return isRefused ? ExitCode.usage : ExitCode.ok;
    }
    const applying = { ...params, comment, expected: plan.number, fingerprint, author: userName() };
    const applied = await ask(client, 'config.apply', applying);
    console.log(json ? JSON.stringify(applied, null, 2) : `applied as configuration ${applied.number}`);
    return ExitCode.ok;
  });
}

/** Undefined parameters are not sent. */
function paramsOf(source: Source): Readonly<Record<string, unknown>> {
  if ('to' in source) return source;
  return { file: source.file === undefined ? undefined : resolve(source.file) };
}

/** Newest first. */
export async function printConfigHistory(flags: AskFlags): Promise<number> {
  return await printAnswer(flags, { name: 'config.history' }, (entries) =>
    entries.length === 0
      ? 'no history: the configuration has no pipelines, plugins or schemas'
      : formatTable(['number', 'time', 'author', 'digest', 'comment'], entries.map(formatEntry)),
  );
}

function formatEntry({ number, time, author, digest, comment }: EntryHead): readonly string[] {
  return [String(number), time, printable(author), digest.slice(0, DIGEST_SHOWN), printable(comment)];
}

/** The steps in order, what needs a restart, and the pipelines that stay as they are. */
function formatPlan({ number, origin, steps, restart, untouched, refusals, warnings = [] }: ConfigPlan): string {
  const running = number === 0 ? 'what runs' : `configuration ${number}`;
  const lines = [
    `${origin} compared with ${running}:`,
    ...steps.flatMap((step) => [`  ${formatStep(step)}`, ...detailsOf(step)]),
    ...(steps.length === 0 ? ['  nothing to do'] : []),
    ...refusals.map(({ key, expected, found }) => `  REFUSED  ${key}: expected ${expected}, found ${found}`),
    ...warnings.map((text) => `  warning: ${text}`),
    ...restart.map((key) => `  needs a restart: ${key}`),
    ...(untouched.length === 0 || steps.length === 0 ? [] : [`  unchanged: ${untouched.join(', ')}`]),
  ];
  return lines.map(printable).join('\n');
}

function formatStep(step: PlanStep): string {
  switch (step.type) {
    case 'set-strict':
      return `turn strict      ${step.strict ? 'on' : 'off'}`;
    case 'set-timeline':
      return step.keepMs === 0 ? 'turn timeline    off' : `keep timeline    ${step.keepMs} ms`;
    case 'set-limiter':
      return `set limiter      ${step.limiter}`;
    case 'drop-limiter':
      return `drop limiter     ${step.limiter}`;
    case 'add-table':
      return `add table        ${step.table}`;
    case 'change-table':
      return `change table     ${step.table}`;
    case 'drop-table':
      return `drop table       ${step.table}`;
    case 'load-plugin':
      return `load plugin      ${step.plugin}`;
    case 'create-znode':
      return `create znode     ${step.path}`;
    case 'open-topic':
      return `open topic       ${step.topic}`;
    case 'change-topic':
      return `change topic     ${step.topic} (${step.keys.join(', ')})`;
    case 'set-schema':
      return `set schema of    ${step.topic}`;
    case 'drop-schema':
      return `drop schema of   ${step.topic}`;
    case 'remove-pipeline':
      return `remove pipeline  ${step.pipeline}`;
    case 'change-pipeline':
      return formatChange(step);
    case 'add-pipeline':
      return `add pipeline     ${step.pipeline}`;
    case 'close-topic':
      return `close topic      ${step.topic}`;
  }
}

const STAGES = { source: 'its generator', sink: 'its handler' } as const;

function formatChange({ pipeline, formerly, stages, setsLimits, keys, definition }: PipelineChange): string {
  if (formerly !== undefined) return `rename pipeline  ${formerly} to ${pipeline} (${keys.join(', ')})`;
  // A stream that merges has a generator, which its user has not written.
  const parts =
    definition !== undefined && stages.includes('sink') ? ['its steps'] : stages.map((stage) => STAGES[stage]);
  const what = [...parts, ...(setsLimits ? ['its limits, in place'] : [])].join(' and ');
  return `change pipeline  ${pipeline}: ${what} (${keys.join(', ')})`;
}

function detailsOf(step: PlanStep): readonly string[] {
  return step.type === 'change-pipeline' ? (step.definition ?? []).map((line) => `    ${line}`) : [];
}
