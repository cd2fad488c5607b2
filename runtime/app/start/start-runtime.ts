/**
 * Starts a process: configuration, ensemble, control socket, web page, then the runtime with its pipelines. RxJS and the pipelines are loaded after the
 * ensemble, because the replicas need all cores to start.
 */

import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ConfigError } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { EnsembleConfig } from '../../ensemble/settings.ts';
import { StandbyThreads } from '../../ensemble/standby.ts';
import type { ProcessAddress } from '../../kit/admin/admin-sockets.ts';
import { monotonicMs } from '../../kit/clock.ts';
import { inEmptyContext } from '../../kit/empty-context.ts';
import { createLog, describeError, type Log, setLogFormat } from '../../kit/logger.ts';
import type { Config } from '../../pipelines/base/config/pipeline-config.ts';
import { openControlSocket } from '../api/sockets/control-socket.ts';
import type { Connect } from '../assembly/parts/ensemble-part.ts';
import type { RunningPorts, StartContext } from '../assembly/parts/part.ts';
import type { Runtime } from '../assembly/runtime.ts';
import type { AppTarget } from '../calls/plugin-app/plugin-app.ts';
import { exposuresOf, trustedClientsOf } from '../config/access/exposure.ts';
import { projectOf } from '../config/build-output.ts';
import type { Configuration } from '../config/configuration.ts';
import { CONFIG_FILE_VARIABLE, unusedVariables } from '../config/environment.ts';
import { type Adjust, type LoadedConfig, type LoadOptions, loadUsable } from '../config/load.ts';
import { eventLogProblems, followProblems } from '../config/pipelines.ts';
import type { ContinuousBackup } from '../data/continuous-backup/continuous-backup.ts';
import type { PrepareOptions } from '../data/continuous-backup/prepare.ts';
import { JOIN_FOLDER, useOfDirectories } from '../data/directory/data-directories.ts';
import { startEnsemble } from '../services/ensemble/ensemble.ts';
import { checkInlineData, DATA_DIR_VARIABLE, inlineEnvironment } from './inline-data.ts';

/** The options of `start`. */
export interface StartOptions {
  /**
   * The configuration file, or each server's zoo.cfg. By default, it is searched for as docs/configuration.md
   * describes.
   */
  readonly file?: string | readonly string[];
  /** An inline configuration, instead of a file. */
  readonly config?: Configuration;
  /** `ensemble` settings that override all other sources. */
  readonly flags?: Readonly<Record<string, unknown>>;
  readonly env?: Readonly<Record<string, string | undefined>>;
  readonly cwd?: string;
  /** Set it to false to run only the ensemble. Default true. */
  readonly pipelines?: boolean;
  /** Gets every log line. Those of pipelines and replicas start with their source in brackets. Default: the console. */
  readonly log?: Log;
  /** Ends a start that waits for its backup, or restores it: `start` then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
  /** Called once the ensemble is ready. Pipelines start after it resolves. */
  readonly onReady?: (ready: ReadyReport) => void | Promise<void>;
  /** Called once all pipelines are created and all ports are open, right before the first event. */
  readonly onRunning?: (config: Config, ports: RunningPorts) => void | Promise<void>;
}

const START_OPTIONS = ['config', 'file', 'flags', 'env', 'cwd', 'pipelines', 'log', 'signal', 'onReady', 'onRunning'];

/** The addresses and the start time of a runtime that is ready. */
export interface ReadyReport {
  readonly clientPorts: readonly number[];
  /** The TLS client ports. Empty without TLS. */
  readonly secureClientPorts: readonly number[];
  readonly connectString: string;
  /** Milliseconds from calling `start` until every replica was ready. */
  readonly startMs: number;
  /** The URL of the web page, or null if it is disabled or could not be opened. */
  readonly page: string | null;
  /** The configuration file, or null if none was found. */
  readonly file: string | null;
  /** Whether startup is already complete, with no znodes, plugins or pipelines to create and no more ports to open. */
  readonly isWhole: boolean;
}

/**
 * Starts the configured ensemble and pipelines.
 * @throws ConfigError, DataDirectoryError or another storage error, before anything has started
 * @throws PluginError if a plugin fails. Everything that had started is stopped.
 */
export async function start(options: StartOptions = {}): Promise<Runtime> {
  checkOptionNames('start', options, START_OPTIONS);
  return await startOn(new StandbyThreads({ count: 0, storage: 'files' }), options);
}

async function startOn(threads: StandbyThreads, options: StartOptions): Promise<Runtime> {
  const { runtime, begun } = await openOn(threads, options);
  await begun;
  return runtime;
}

export interface OpenedRuntime {
  readonly runtime: Runtime;
  /** Resolves once its znodes and pipelines exist, which a full disk may delay. Rejects like `start`, after everything was stopped. */
  readonly begun: Promise<void>;
}

/** Like `start`, but resolves as soon as the ensemble serves, so that commands work while the pipelines start. */
export async function openOn(threads: StandbyThreads, options: StartOptions): Promise<OpenedRuntime> {
  const { loaded, start } = await loadForStart(options);
  (await import('../../kit/plugin-phases.ts')).refuseStartDuringCheck();
  warnOfIgnoredVariables(options, loaded);
  return await openLoaded(loaded, threads, start);
}

/** Loads the configuration, and completes the options. @throws ConfigError */
export async function loadForStart(options: StartOptions, adjust?: Adjust): Promise<Omit<RuntimeOpenOptions, 'log'>> {
  const load = loadOptionsOf(options);
  const loaded = await loadUsable({ ...load, adjust });
  await checkInlineData(load, loaded, options.env !== undefined);
  return { loaded, start: { ...options, env: load.env, cwd: load.cwd } };
}

/** It shows no value but a path, because others may be secrets. */
export function warnOfIgnoredVariables(options: StartOptions, loaded: LoadedConfig): void {
  const { config, env, log = createLog('runtime') } = options;
  if (config === undefined) return;
  const { ensemble } = loaded.config;
  const unread = env === undefined ? process.env : { [CONFIG_FILE_VARIABLE]: env[CONFIG_FILE_VARIABLE] };
  for (const variable of unusedVariables(unread, [config?.ensemble, ensemble])) {
    const advice = loaded.origins['ensemble.dataDir'] === variable ? null : adviceOn(variable, options, ensemble);
    if (advice === null) continue;
    setLogFormat(ensemble.logFormat);
    log('warn', `${variable} is ignored because you pass config${advice}`);
  }
}

/** @returns null if the variable would change nothing */
function adviceOn(
  variable: string,
  { flags, cwd = '' }: StartOptions,
  { dataDir, inMemory }: EnsembleConfig,
): string | null {
  if (variable === CONFIG_FILE_VARIABLE) return '. To use that file, leave config out';
  if (variable !== DATA_DIR_VARIABLE) return '. To use it, pass env: process.env';
  const wanted = process.env[variable]?.trim();
  if (flags?.dataDir !== undefined || !wanted) return null;
  if (inMemory) return ', which keeps the data in memory';
  if (resolve(cwd, wanted) === dataDir) return null;
  return `, which names ${dataDir}. To use ${wanted}, stop the program, move the data there, and remove dataDir from config`;
}

export function loadOptionsOf({ file, config, flags = {}, env, cwd = process.cwd(), log }: StartOptions): LoadOptions {
  return {
    file,
    inline: config,
    flags,
    env: env ?? (config === undefined ? process.env : inlineEnvironment({ inline: config, flags })),
    cwd,
    log,
  };
}

/** Like `openOn`, for a configuration that is already loaded. */
export async function openLoaded(
  loaded: LoadedConfig,
  threads: StandbyThreads,
  start: RuntimeOpenOptions['start'],
): Promise<OpenedRuntime> {
  setLogFormat(loaded.config.ensemble.logFormat);
  const { memoryLimitMiB } = loaded.config.ensemble;
  if (memoryLimitMiB !== null) (await import('../../kit/thread-memory.ts')).limitMemory(memoryLimitMiB);
  const log = start.log ?? createLog('runtime');
  for (const warning of loaded.warnings) log('warn', warning);
  for (const { message } of exposuresOf(loaded.config.ensemble)) log('warn', message);
  // A request may be what starts the runtime, and plugins must not keep its context.
  if (loaded.config.ensemble.connect === null)
    return await inEmptyContext(() => openHere({ loaded, start, log, threads }));
  await threads.close();
  return await inEmptyContext(() => openElsewhere({ loaded, start, log }));
}

interface RuntimeOpenOptions {
  readonly loaded: LoadedConfig;
  readonly start: StartOptions &
    Required<Pick<StartOptions, 'env' | 'cwd'>> &
    Pick<StartContext, 'onClaim'> &
    Pick<PrepareOptions, 'isStandby'> & {
      /** A check before a deploy runs beside the release that is deployed. */
      readonly isCommand?: boolean;
    };
  readonly log: Log;
}

/** With replicas in this process. */
async function openHere({
  loaded,
  start,
  log,
  threads,
}: RuntimeOpenOptions & { readonly threads: StandbyThreads }): Promise<OpenedRuntime> {
  const preparing = refuseOlderRelease(loaded.config.ensemble).then(() => openBackup({ loaded, start, log }));
  const backup = await preparing.catch(async (error) => {
    await threads.close();
    throw error;
  });
  const ensemble = await startEnsemble({ config: loaded.config.ensemble, log, threads });
  const { connectString, clientPorts, secureClientPorts, startMs } = ensemble;
  const { dataDir, servers } = loaded.config.ensemble;
  const port = ensemble.state.replicas[0]?.clientPort ?? null;
  const address = port === null ? { dataDir, folder: projectOf(start.cwd) } : { port, host: servers[0]?.host ?? '' };
  const page = await startRequests(address, loaded.config.ensemble, log);
  try {
    if (loaded.adjust === undefined && start.onClaim === undefined && !loaded.config.ensemble.inMemory)
      (await import('../data/directory/handler-list.ts')).unlistHandlers(dataDir);
    const { znodes, plugins, topics, pipelines } = loaded.config;
    const flow = start.pipelines === false ? [] : [...pipelines, ...Object.keys(topics)];
    const toMake = [Object.keys(znodes), plugins, flow].flat();
    const { kafkaPort, registryPort } = loaded.config.ensemble;
    const isWhole = toMake.length === 0 && kafkaPort === null && registryPort === null;
    const addresses = { clientPorts, secureClientPorts, connectString, page: page.address };
    await start.onReady?.({ ...addresses, startMs, file: loaded.file, isWhole });
    const [{ Runtime }, { RuntimeParts }, { ObservableClient }, { connectByBus }] = await Promise.all([
      import('../assembly/runtime.ts'),
      import('../assembly/parts/runtime-parts.ts'),
      import('../../client/observable-client.ts'),
      import('../../client/bus-client.ts'),
    ]);
    const connect: Connect = (clientOptions) => {
      return connectByBus({ ensemble, make: ObservableClient, options: clientOptions });
    };
    const trusted = trustedClientsOf(loaded.config.ensemble);
    const runtime = new Runtime(
      new RuntimeParts({ ensemble, connect, log, page, trusted, backup, onClaim: start.onClaim }),
    );
    return page.serve({ runtime, begun: runtime.begin(loaded, start, pageOf(runtime, log)) });
  } catch (error) {
    await page.close();
    await ensemble.close();
    throw error;
  }
}

async function refuseOlderRelease(config: EnsembleConfig): Promise<void> {
  if (config.inMemory || !existsSync(join(config.dataDir, JOIN_FOLDER))) return;
  // The directory's lock refuses the start itself, and names its holder.
  if (useOfDirectories(config) !== null) return;
  await (await import('../services/upgrade/older-processes.ts')).refuseOlderGuests(config.dataDir);
}

/** With `ensemble.backup`, an empty data directory is restored first. */
async function openBackup({ loaded, start, log }: RuntimeOpenOptions): Promise<ContinuousBackup | undefined> {
  const { ensemble: config } = loaded.config;
  if (config.backup === null || config.inMemory) return undefined;
  const { prepareBackup } = await import('../data/continuous-backup/prepare.ts');
  const { env, signal, isStandby } = start;
  return await prepareBackup({ config, settings: config.backup, env, log, signal, isStandby });
}

/** With an external ensemble. Returns immediately; the runtime starts its work once the ensemble can be reached. */
async function openElsewhere({ loaded, start, log }: RuntimeOpenOptions): Promise<OpenedRuntime> {
  const startedAtMs = monotonicMs();
  const [{ Runtime }, { RuntimeParts }, { connectEnsemble }] = await Promise.all([
    import('../assembly/runtime.ts'),
    import('../assembly/parts/runtime-parts.ts'),
    import('../services/ensemble/connected-ensemble.ts'),
  ]);
  const ensemble = await connectEnsemble(loaded.config.ensemble, log);
  const { connectString } = ensemble;
  const page = await startRequests({ connect: connectString }, loaded.config.ensemble, log);
  const connect: Connect = (clientOptions) => ensemble.connect(clientOptions);
  const trusted = trustedClientsOf(loaded.config.ensemble);
  const runtime = new Runtime(new RuntimeParts({ ensemble, connect, log, page, trusted, onClaim: start.onClaim }));
  const { config, origins } = loaded;
  let reportsCommits = true;
  const checkNeeds = (pipelines: Config['pipelines']): void => {
    const origin = origins.pipelines ?? 'default';
    const ofTree = reportsCommits ? [] : followProblems(pipelines, origin);
    const problems = [...eventLogProblems({ ...config, pipelines }, origin), ...ofTree];
    if (problems.length > 0) throw new ConfigError(problems);
  };
  const whenReached = async (signal: AbortSignal): Promise<void> => {
    ({ reportsCommits } = await ensemble.reached(signal));
    if (start.isCommand !== true) {
      const { refuseOlderWorkers } = await import('../services/upgrade/older-processes.ts');
      const { systemClock } = await import('../../events/shared/seams.ts');
      await refuseOlderWorkers(runtime.parts.ensemble.patientZnodes, (ms) => systemClock.wait(ms, signal));
    }
    // What is known without loading a plugin is refused before the process reports that it is ready.
    if (start.pipelines !== false) checkNeeds(config.pipelines);
    const { listFolderOf, unlistHandlers } = await import('../data/directory/handler-list.ts');
    if (loaded.adjust === undefined) unlistHandlers(listFolderOf(config.ensemble));
    const startMs = monotonicMs() - startedAtMs;
    const addresses = { clientPorts: [], secureClientPorts: [], connectString, page: page.address };
    await start.onReady?.({ ...addresses, startMs, file: loaded.file, isWhole: false });
  };
  const openRelay = async () => new (await import('../api/sockets/relay-server.ts')).RelayServer(runtime, log);
  const begun = runtime.begin(loaded, { ...start, whenReached, checkNeeds, openRelay }, pageOf(runtime, log));
  return page.serve({ runtime, begun });
}

function pageOf(runtime: Runtime, log: Log): AppTarget['servePage'] {
  return async (request, options) => {
    const { serveOwnPage } = await import('../api/sockets/own-page.ts');
    return await serveOwnPage(runtime, request, options, log);
  };
}

/** How long requests wait for pipelines that are starting. A full disk can delay those for hours. */
const PATIENCE_MS = 3000;

interface StartedPage {
  /** The address for a browser; null: the page is off, or could not be opened. */
  readonly address: string | null;
  /** Lets this runtime answer the requests. @returns its argument */
  serve(opened: OpenedRuntime): OpenedRuntime;
  close(): Promise<void>;
}

const NO_PAGE: StartedPage = { address: null, serve: (opened) => opened, close: async () => undefined };

/** Opens the page and the control socket. Both come before `onReady`, because a reader of the `ready` line may use them immediately. */
async function startRequests(address: ProcessAddress, ensemble: EnsembleConfig, log: Log): Promise<StartedPage> {
  const [socket, page] = await Promise.all([openControlSocket(address, log), startPage(ensemble, log)]);
  return {
    address: page.address,
    serve(opened) {
      socket.serve(opened);
      return page.serve(opened);
    },
    async close() {
      await Promise.all([socket.close(), page.close()]);
    },
  };
}

/**
 * Opens the web page while the process starts. Its requests are answered once there is a runtime. If the page cannot be opened, the log
 * says why, and the process runs without it.
 */
async function startPage(ensemble: EnsembleConfig, log: Log): Promise<StartedPage> {
  const { ui } = ensemble;
  if (ui === null) return NO_PAGE;
  const { promise: runtime, resolve } = Promise.withResolvers<Runtime>();
  try {
    const { openPage } = await import('../api/page-server/page-server.ts');
    const { idleTimer, within } = await import('../../kit/race-abort.ts');
    const { address, close } = await openPage({ ui, ensemble, runtime: () => runtime, log });
    return {
      address,
      close,
      serve(opened) {
        resolve(within(PATIENCE_MS, Promise.allSettled([opened.begun]), idleTimer).then(() => opened.runtime));
        return opened;
      },
    };
  } catch (error) {
    const why = `the page cannot be served on ${ui.host}:${ui.port} (${describeError(error)})`;
    log('warn', `${why}: choose another port, with --ui-port`);
    return NO_PAGE;
  }
}
