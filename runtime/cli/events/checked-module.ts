/** Finds the workflows of the module that `events runs check` is given, without letting that module start anything. */

import { existsSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { messageOf, PluginError } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import type { RunPlugin } from '../../../plugins/runs/definition.ts';
import { inspectConfig, type LoadedConfig } from '../../app/config/load.ts';
import { commandOptions } from '../../app/start/define-app/app-config.ts';
import type { AppOptions } from '../../app/start/define-app/definition.ts';
import { configOfApp, type ReadApp, readFromWorker } from '../../app/start/define-app/worker-reader.ts';
import type { ProcessName } from '../../kit/admin/admin-protocol.ts';
import { importAll, importDefault } from '../../kit/default-export.ts';
import { awaitingModule, type GetZnode, phases } from '../../kit/plugin-phases.ts';
import { LATE, within } from '../../kit/race-abort.ts';
import { isPlugin } from '../../pipelines/base/plugins/is-plugin.ts';
import { UsageError } from '../base/asking.ts';
import { configuredProcess } from '../base/configured-server.ts';

const IMPORT_TIMEOUT_MS = 60_000;
const ONLY_GET = "During a check, only get works there: move other calls into your program's main file";

export interface Target {
  readonly app: ReadApp;
  readonly workflow: RunPlugin;
  readonly pipeline: string;
  readonly topic: string;
  readonly options?: unknown;
}

/** Those of each app that the module defines, and those that it exports. @param process  if the flags name one */
export async function workflowsIn(file: string, process: ProcessName | undefined): Promise<readonly Target[]> {
  if (!existsSync(file)) throw new UsageError(`there is no file ${file}`);
  const defined = inspectApps(process);
  const exported = await exportedWorkflows(file);
  const apps = await Promise.all(defined.map((options) => appWith(options, process)));
  const [main = await configuredApp(process)] = apps;
  const configured = (await Promise.all((apps.length > 0 ? apps : [main]).map(workflowsOfApp))).flat();
  const targets = apps.length > 0 ? configured : [];
  for (const workflow of exported) {
    if (targets.some((one) => one.workflow.name === workflow.name)) continue;
    // The rc file may name an older file of this workflow.
    const known = configured.filter((one) => one.workflow.name === workflow.name);
    targets.push(...(known.length > 0 ? known.map((one) => ({ ...one, workflow })) : [byName(workflow, main)]));
  }
  return targets;
}

/** It lasts until the process ends, because the module's timers may still call. @returns a list that gets the options of each app */
function inspectApps(process: ProcessName | undefined): readonly AppOptions[] {
  const defined: AppOptions[] = [];
  phases.inspector = {
    onApp: (options) => defined.push(options),
    async onCall(options, read) {
      if (read !== undefined)
        return await readFromWorker(await appWith(options, process), ({ get }) => read(get as GetZnode));
      const module = await awaitingModule();
      if (module !== undefined) throw new Error(`the top level of ${module} awaits a call of the app. ${ONLY_GET}`);
      // Nobody may be there to catch a rejection.
      return await new Promise<never>(() => {});
    },
  };
  return defined;
}

async function exportedWorkflows(file: string): Promise<readonly RunPlugin[]> {
  try {
    const all = await within(IMPORT_TIMEOUT_MS, importAll(pathToFileURL(file).href));
    if (all === LATE) throw new Error(`its top level has not ended within ${IMPORT_TIMEOUT_MS / 1000} s. ${ONLY_GET}`);
    // CommonJS has its exports in `default`.
    return [...Object.values(all), ...Object.values(propertiesOf(all.default))].flat().filter(isWorkflow);
  } catch (cause) {
    if (propertiesOf(cause).code === 'NOT_RUNNING') throw cause;
    throw new UsageError(`cannot import ${file}: ${messageOf(cause)}`);
  }
}

async function appWith(options: AppOptions, process: ProcessName | undefined): Promise<ReadApp> {
  return { options, loaded: await configOfApp(options), process };
}

/** For a module without an app, we find the worker as other commands do. */
async function configuredApp(named: ProcessName | undefined): Promise<ReadApp> {
  const { loaded } = await inspectConfig(await commandOptions([]));
  const isLocal = loaded.config.ensemble.connect === null;
  return { options: {}, loaded, process: named ?? (isLocal ? await configuredProcess() : undefined) };
}

async function workflowsOfApp(app: ReadApp): Promise<Target[]> {
  const targets: Target[] = [];
  for (const { name, splitFrom, topic, handler } of app.loaded.config.pipelines) {
    if (handler === null) continue;
    const workflow = handler.inline ?? (await pluginIn(handler.use, app.loaded));
    if (isWorkflow(workflow))
      targets.push({ app, workflow, pipeline: splitFrom ?? name, topic, options: handler.options });
  }
  return targets;
}

/** @returns undefined if the handler is given by a name, and not by a file */
async function pluginIn(use: string, { directory }: LoadedConfig): Promise<unknown> {
  const url = use.startsWith('.') || isAbsolute(use) ? pathToFileURL(resolve(directory, use)).href : use;
  if (!url.startsWith('file:')) return undefined;
  try {
    const exported = await importDefault(url);
    return typeof exported === 'function' ? exported(undefined) : exported;
  } catch (cause) {
    throw new PluginError(use, 'load', cause);
  }
}

/** As `runsOf` names its pipeline. */
function byName(workflow: RunPlugin, app: ReadApp): Target {
  const { name: pipeline, readsTopic = pipeline } = workflow;
  const entry = app.loaded.config.pipelines.find((one) => one.handler && (one.splitFrom ?? one.name) === pipeline);
  return { app, workflow, pipeline, topic: entry?.topic ?? readsTopic, options: entry?.handler?.options };
}

function isWorkflow(value: unknown): value is RunPlugin {
  const { runs } = propertiesOf(value);
  return isPlugin(value) && runs !== undefined && !propertiesOf(runs).isJob;
}
