/**
 * Reads from an app's worker without starting the app, for the check of a workflow. A start would run the code that is yet to be
 * checked, and even a guest may take the data directory over.
 *
 *     with remote         ──▶ the worker's page
 *     on a data directory ──▶ the owner's socket, or else the socket for commands
 *     with connect        ──▶ a process on this machine, or else a runtime without pipelines or ports, which asks a worker
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { pipelineName } from '../../../../core/hooks/pipeline-ref.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { listPages } from '../../../events/shared/list-pages.ts';
import { pipelineSeams, systemTimer } from '../../../events/shared/seams.ts';
import { AdminClient, NotRunningError } from '../../../kit/admin/admin-client.ts';
import type { ProcessName } from '../../../kit/admin/admin-protocol.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { listStates } from '../../../pipelines/base/state/list-states.ts';
import { AppZnodes, type ZnodeCalls } from '../../calls/coordination/app-znodes.ts';
import { perform } from '../../calls/link/admin-calls.ts';
import { linkToOwner } from '../../calls/link/http-link.ts';
import { connectRuntime, RemoteRuntime } from '../../calls/remote/remote-runtime.ts';
import { inspectConfig, type LoadedConfig, loadUsable } from '../../config/load.ts';
import { JOIN_FOLDER } from '../../data/directory/data-directories.ts';
import { connectTo, JoinFolder } from '../../data/directory/join-folder.ts';
import { openQuietly } from '../open-quietly.ts';
import { loadOptionsOf } from '../start-runtime.ts';
import { adjustFor, readHandler, readPlugins } from './app-config.ts';
import type { AppOptions } from './definition.ts';

type Connection = Pick<RemoteRuntime, 'states' | 'entries' | 'peekAbsent' | 'get' | 'close'>;

export interface WorkerReader extends Omit<Connection, 'close'> {
  readonly configuredPipelines: LoadedConfig['config']['pipelines'];
}

export interface ReadApp {
  readonly options: AppOptions;
  readonly loaded: LoadedConfig;
  /** The process to ask, in place of the one that the app leads to. */
  readonly process?: ProcessName | undefined;
}

/** The configuration with which the app would start. @throws ConfigError, PluginError */
export async function configOfApp(options: AppOptions): Promise<LoadedConfig> {
  const load = loadOptionsOf(options);
  const { loaded: plain } = await inspectConfig(load);
  const handlers = await Promise.all((options.handlers ?? []).map((one) => readHandler(one, plain.directory)));
  return await loadUsable({
    ...load,
    adjust: adjustFor({ handlers, plugins: readPlugins(options.plugins), tables: options.tables }, plain),
  });
}

/** @throws NotRunningError or RuntimeConnectionError if no worker can be reached */
export async function readFromWorker<Result>(
  app: ReadApp,
  read: (reader: WorkerReader) => Promise<Result>,
): Promise<Result> {
  const connection = await connect(app);
  try {
    return await read({
      configuredPipelines: app.loaded.config.pipelines,
      states: connection.states.bind(connection),
      entries: connection.entries.bind(connection),
      peekAbsent: connection.peekAbsent.bind(connection),
      get: connection.get.bind(connection),
    });
  } finally {
    await connection.close();
  }
}

async function connect({ options, loaded, process }: ReadApp): Promise<Connection> {
  const { remote, connectTimeoutMs = 30_000, log = createLog('client') } = options;
  const { connect, dataDir } = loaded.config.ensemble;
  if (process !== undefined) return overCommands(await AdminClient.connect(process), log);
  if (remote?.url) return await connectRuntime(remote.url, { ...remote, connectTimeoutMs, log });
  if (connect === null) {
    const folder = await folderWithOwner(dataDir);
    if (folder === null) return overCommands(await AdminClient.connect({ dataDir }), log);
    return new RemoteRuntime(linkToOwner(folder, { dataDir, connectTimeoutMs, log }), log);
  }
  try {
    return overCommands(await AdminClient.connect({ connect }, 'any'), log);
  } catch (error) {
    if (!(error instanceof NotRunningError)) throw error;
    return await openQuietly(withoutTopics(loaded), { timeoutMs: connectTimeoutMs, isStandIn: true });
  }
}

/** A start would create those that the new code adds. Only the way to Kafka stays. */
function withoutTopics(loaded: LoadedConfig): LoadedConfig {
  const { config } = loaded;
  const all = [config, ...config.pipelines].map((one) => one.propagator);
  const propagator = all.find((one) => one?.use === 'kafka') ?? config.propagator;
  return { ...loaded, config: { ...config, propagator, topics: {}, pipelines: [] } };
}

async function folderWithOwner(dataDir: string): Promise<JoinFolder | null> {
  // A JoinFolder would create a data directory that is missing.
  if (!existsSync(join(dataDir, JOIN_FOLDER))) return null;
  const folder = new JoinFolder(dataDir);
  const owner = await connectTo(folder.ownerSocket);
  if (typeof owner !== 'string') owner.destroy();
  return owner === 'nobody' ? null : folder;
}

/** The casts are safe, because the types of entries and znodes are the caller's claims. */
function overCommands(client: AdminClient, log: Log): Connection {
  // That socket takes one request at a time.
  const queue = new SerialQueue();
  const call: ZnodeCalls['perform'] = (name, params) => queue.run(() => perform(client, name, params));
  const seams = { ...pipelineSeams(log), startTimer: systemTimer };
  const znodes = new AppZnodes({ perform: call, observe: () => new Observable(), isHost: () => false, seams });
  return {
    states: (pipeline, options = {}) =>
      listStates((page) => call('states', { pipeline: pipelineName(pipeline), ...page }), options),
    entries: (pipeline, key, options = {}) =>
      listPages((page) => call('entries', { pipeline, key, ...page }), options) as AsyncIterable<never>,
    peekAbsent: (request) => call('peekAbsent', request),
    get: znodes.get.bind(znodes) as Connection['get'],
    close: async () => client.close(),
  };
}
