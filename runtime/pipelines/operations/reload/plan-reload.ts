/**
 * Finds out what a reload would do, without touching the running pipelines: loads plugins and checks options as a start
 * would, with separate hooks that are then thrown away. No step is created.
 *
 * In: the running and the wanted configuration. Out: the plan, refusals included.
 */

import { codeOf, type Plan, plan } from '../../../../core/events/plan/plan.ts';
import type { Seams } from '../../../events/shared/seams.ts';
import type { Znodes } from '../../../events/shared/znodes.ts';
import { NEVER } from '../../../kit/shared-abort.ts';
import {
  appliedConfig,
  type CheckedConfig,
  type CheckedPipeline,
  checkPipelines,
} from '../../base/config/check-pipelines.ts';
import type { Config } from '../../base/config/pipeline-config.ts';
import { keptAmong, restartFor } from '../../base/plugins/plugin-code.ts';
import { type LoadedPlugin, mainThreadLoader, type PluginLoader } from '../../base/plugins/plugin-loader.ts';
import { schemasOf } from '../../base/schemas/schemas.ts';

interface PlanReloadOptions {
  readonly running: Config;
  readonly wanted: Config;
  readonly origin: string;
  readonly directory: string;
  readonly seams: Seams;
  readonly znodes: Znodes;
  /** The loader of the running pipelines. */
  readonly loaded: PluginLoader;
  readonly partitionCountOf: (topic: string) => number | null;
  /** What the wanted pipelines would do to the state of the running ones. */
  readonly withStateChanges: (
    steps: Plan['steps'],
    wanted: readonly CheckedPipeline[],
  ) => Pick<Plan, 'steps' | 'warnings' | 'refusals'>;
}

/** @throws ConfigError, PluginError for everything that a start would refuse */
export async function planReload({ running, wanted, ...place }: PlanReloadOptions): Promise<Plan> {
  const { origin, directory, seams, znodes, loaded, partitionCountOf } = place;
  const loader = mainThreadLoader(directory, seams);
  const checked = await checkPipelines({ config: wanted, loader, origin, directory, seams });
  const services = znodes === null ? null : { znodes, seams, closing: NEVER };
  await schemasOf({ schemas: wanted.schemas, directory, origin, services, registers: false });
  const edited = editedPlugins(loaded.plugins, loader.plugins);
  const restarted = usesOf(
    edited.filter((plugin) => !loaded.isLasting(plugin)),
    checked.pipelines,
  );
  const both = { running, wanted: appliedConfig(wanted, checked) };
  const todo = plan({ ...both, changeable: changeableOf(checked), edited: restarted, partitionCountOf });
  const lasting = edited.filter((plugin) => loaded.isLasting(plugin));
  const stays = lasting.map((plugin) => codeOf(loader.plugins.get(plugin)?.specifier ?? plugin));
  const files = new Set([...loader.plugins.values()].flatMap(({ source }) => [...(source.code?.files.keys() ?? [])]));
  const kept = keptAmong(files).map((module) => restartFor(module, directory));
  const restart = [...todo.restart, ...stays, ...kept];
  const ofState = place.withStateChanges(todo.steps, checked.pipelines);
  return { ...todo, restart, ...ofState, refusals: [...todo.refusals, ...ofState.refusals] };
}

type LoadedPlugins = ReadonlyMap<string, LoadedPlugin>;

/** Names of edited plugins that both have, in the order of `now`. */
export function editedPlugins(before: LoadedPlugins, now: LoadedPlugins): readonly string[] {
  return [...now].flatMap(([name, { source }]) => {
    const old = before.get(name)?.source;
    const isSame =
      old === undefined ||
      (old.url === source.url && old.inline === source.inline && old.code?.digest === source.code?.digest);
    return isSame ? [] : name;
  });
}

/** The steps that these plugins define, as `use` names them. */
export function usesOf(plugins: readonly string[], checked: readonly CheckedPipeline[]): ReadonlySet<string> {
  const made = checked.flatMap(({ config, generator, operators, handler }) => [
    { use: config.generator?.use, plugin: generator?.plugin },
    ...operators.map(({ plugin, position }, index) => ({ use: config.operators[position ?? index]?.use, plugin })),
    { use: config.handler?.use, plugin: handler?.plugin },
  ]);
  return new Set(
    made.flatMap(({ use, plugin }) =>
      use !== undefined && plugin !== undefined && plugins.includes(plugin) ? use : [],
    ),
  );
}

/** Propagators that accept new options while they run. */
export function changeableOf({ topics }: CheckedConfig): ReadonlySet<string> {
  return new Set(topics.flatMap(({ use, propagator }) => (propagator.recipe.change === undefined ? [] : use)));
}
