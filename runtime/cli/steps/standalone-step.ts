/**
 * Runs one step of a pipeline by itself, for a command: loads its plugin, checks its options, makes the step, and ends everything
 * afterwards. There is no ensemble and no configuration. Relative paths start in the working directory, and plugins log to stderr,
 * because stdout is for events.
 *
 * A failure is a message on stderr and an exit code: 2 for invalid options or an unknown step, 4 for a plugin that cannot be loaded or
 * made, 1 for later failures.
 */

import { LineLog } from '../../../core/hooks/context-log.ts';
import type { HookTable, StepTable } from '../../../core/hooks/plugin-hooks.ts';
import type { EventLogAccess, PluginLog, StepContext, StepRecipe } from '../../../core/hooks/steps.ts';
import { ConfigError, messageOf, PluginError } from '../../../core/kit/errors.ts';
import { nearestName } from '../../../core/kit/nearest-name.ts';
import { writerOf } from '../../events/shared/pipeline-log.ts';
import { systemClock } from '../../events/shared/seams.ts';
import { builtInNames } from '../../pipelines/base/plugins/built-in.ts';
import { checkOptions } from '../../pipelines/base/plugins/check-options.ts';
import { refusingApps } from '../../pipelines/base/plugins/plugin-apps.ts';
import { PluginLoader, pluginDeadline } from '../../pipelines/base/plugins/plugin-loader.ts';
import { UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';

interface StepRequest<Step> {
  readonly table: (hooks: HookTable) => StepTable<Step>;
  /** A built-in name, a package, or the path of a plugin. */
  readonly use: string;
  readonly options: unknown;
  readonly topic: string;
  readonly eventLog?: EventLogAccess;
}

export interface StandaloneStep<Step> {
  readonly step: Step;
  readonly recipe: StepRecipe<Step>;
  /** The name that its plugin gives it. */
  readonly name: string;
  readonly plugin: string;
  readonly hooks: HookTable;
  readonly context: StepContext;
}

const log: PluginLog = new LineLog(
  writerOf({
    info: (text: string) => console.error(text),
    warn: (text: string) => console.error(text),
  }),
);

/** @param work  its result is the exit code */
export async function withStep<Step>(
  request: StepRequest<Step>,
  work: (made: StandaloneStep<Step>) => Promise<number>,
): Promise<number> {
  const stop = new AbortController();
  const loader = new PluginLoader({
    directory: process.cwd(),
    thread: 'main',
    log,
    report: (error) => log.warn(`threadkeeper: ${error.message}`),
    apps: refusingApps('in a command that runs only one step: use threadkeeper start, or testTopology'),
    deadline: pluginDeadline(systemClock),
  });
  let isMade = false;
  try {
    const made = await makeStep(request, loader, stop.signal);
    isMade = true;
    return await work(made);
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    if (error instanceof ConfigError || error instanceof UsageError) return ExitCode.usage;
    return isMade ? ExitCode.failure : ExitCode.pluginFailed;
  } finally {
    stop.abort(new Error('the command ends'));
    if (isMade) for (const stage of ['drain', 'stop'] as const) await loader.hooks.run(stage, INFO);
  }
}

/** The pipelines, as plugins see them. */
const INFO = Object.freeze({ pipelines: ['command-line'] });

async function makeStep<Step>(
  { table: tableOf, use, options, topic, eventLog }: StepRequest<Step>,
  loader: PluginLoader,
  signal: AbortSignal,
): Promise<StandaloneStep<Step>> {
  const { hooks } = loader;
  const table = tableOf(hooks);
  const name = await loader.loadStep(table, use);
  const recipe = name === null ? null : table.recipeOf(name);
  if (name === null || recipe === null) throw new UsageError(unknownStep(table, use));
  const checked = await checkOptions(recipe, options, { origin: 'command line', key: '--options' });
  hooks.seal();
  await hooks.run('init', INFO);
  const durable = eventLog === undefined ? {} : { eventLog };
  const place = { pipeline: INFO.pipelines[0] ?? '', topic, directory: process.cwd() };
  const context: StepContext = { ...place, log, clock: systemClock, signal, checkpoint: null, ...durable };
  const plugin = table.pluginOf(name) ?? name;
  try {
    const step = await recipe.create(checked, context);
    await hooks.run('start', INFO);
    return { step, recipe, name, plugin, hooks, context };
  } catch (cause) {
    throw cause instanceof PluginError ? cause : new PluginError(plugin, `${table.kind} ${name}`, cause);
  }
}

function unknownStep<Step>({ kind, names }: StepTable<Step>, use: string): string {
  const known = [...new Set([...names, ...builtInNames(kind)])].sort();
  const near = nearestName(use, known);
  const hint = near === null ? '' : ` (did you mean ${near}?)`;
  return `unknown ${kind} ${JSON.stringify(use)}: expected ${known.join(', ')}, or the path of a plugin that makes one${hint}`;
}
