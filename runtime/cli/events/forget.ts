/**
 * `threadkeeper events forget`: shows what a removed pipeline has left, and deletes it after confirmation.
 *
 * It also works while no process runs, because `strict` refuses to start until the pipeline is forgotten.
 */

import { listOf } from '../../../core/events/plan/mismatches.ts';
import { ConfigError, messageOf } from '../../../core/kit/errors.ts';
import { inspectConfig, loadConfig } from '../../app/config/load.ts';
import type { Forgotten } from '../../app/services/catalog/pipeline-catalog.ts';
import { commandOptions } from '../../app/start/define-app/app-config.ts';
import { openQuietly } from '../../app/start/open-quietly.ts';
import { AdminClient } from '../../kit/admin/admin-client.ts';
import { ask, exitCodeOf } from '../base/asking.ts';
import { appOf } from '../base/configured-server.ts';
import { confirm } from '../base/confirm.ts';
import { ExitCode } from '../base/exit-code.ts';
import { connectIfRunning, hasData, namedProcess, type ProcessFlags } from '../base/stopped-process.ts';

interface ForgetFlags extends ProcessFlags {
  readonly config?: string;
  readonly yes: boolean;
  readonly dryRun: boolean;
  readonly json: boolean;
}

/** A running process, or the data of a stopped one. */
interface Owner {
  forget(pipeline: string, options: { readonly dryRun: boolean }): Promise<readonly Forgotten[]>;
  close(): void | Promise<void>;
}

export async function forgetPipeline(pipeline: string, flags: ForgetFlags): Promise<number> {
  const { yes, dryRun, json } = flags;
  let owner: Owner | null = null;
  try {
    owner = await findOwner(pipeline, flags);
    const found = await owner.forget(pipeline, { dryRun: true });
    if (!json) console.log(found.flatMap(describe).join('\n'));
    const isWanted = !dryRun && (yes || (await confirm()));
    if (isWanted) await owner.forget(pipeline, { dryRun: false });
    if (json) console.log(JSON.stringify({ pipelines: found, deleted: isWanted }, null, 2));
    else console.log(isWanted ? 'deleted' : `nothing was deleted${dryRun ? '' : ': answer yes, or add --yes'}`);
    return isWanted || dryRun ? ExitCode.ok : ExitCode.failure;
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return error instanceof ConfigError ? ExitCode.usage : exitCodeOf(error);
  } finally {
    await owner?.close();
  }
}

async function findOwner(pipeline: string, flags: ForgetFlags): Promise<Owner> {
  const named = namedProcess(flags);
  if (named !== null) return ownerAt(await AdminClient.connect(named));
  const options = await commandOptions(flags.config);
  const app = flags.config === undefined ? appOf((await inspectConfig(options)).loaded) : null;
  if (typeof app === 'object' && app !== null && 'project' in app) return ownerAt(await AdminClient.connect(app));
  const loaded = await loadConfig(options);
  const { ensemble } = loaded.config;
  const client = await connectIfRunning(ensemble);
  if (client !== null) return ownerAt(client, ensemble.dataDir);
  if (ensemble.connect === null && !hasData(ensemble))
    throw new Error(`no process runs this configuration, and ${ensemble.dataDir} has no data`);
  // Its topic is only assumed, so the real one would look like a place that it has left.
  if (options.assumed.includes(pipeline))
    throw new Error(`pipeline ${pipeline} is in ${loaded.file}: remove it there, or start the app here first`);
  const runtime = await openQuietly(loaded);
  return { forget: (...asked) => runtime.forget(...asked), close: () => runtime.close() };
}

/** @param dataDir  the process refuses if it has another one */
function ownerAt(client: AdminClient, dataDir?: string): Owner {
  return {
    forget: (pipeline, { dryRun }) => ask(client, 'pipelines.forget', { pipeline, dryRun, dataDir }),
    close: () => client.close(),
  };
}

function describe({ pipeline, isConfigured, places }: Forgotten): readonly string[] {
  const lines = places.map(({ topic, propagator, left, isReachable }) => {
    const list = left === null ? '' : listOf({ ...left, unhandled: 0 });
    const unhandled = left === null || left.unhandled === 0 ? '' : ` (${listOf({ unhandled: left.unhandled })})`;
    const kept = isReachable
      ? ''
      : `; the configuration has no ${propagator} propagator, so delete its topics there yourself`;
    return `  on ${propagator}: its offsets in topic ${topic}${unhandled}${list === '' ? '' : `, ${list}`}${kept}`;
  });
  if (isConfigured) return lines.length === 0 ? [] : [`pipeline ${pipeline} stays, and has left:`, ...lines];
  return [`pipeline ${pipeline} has left:`, ...lines, '  its name, and any checkpoint and pause'];
}
