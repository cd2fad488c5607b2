/**
 * The joined runtime behind all evaluations of `defineApp` for one data directory.
 *
 * A later evaluation is a hot reload or a second bundle, and its handlers cannot show which: bundles differ for the same code, and
 * an edited import leaves a handler's text as it was. So the source files decide whether running work may be interrupted:
 *
 *     it has no pipelines           ──▶ it only makes calls
 *     same pipelines, in production ──▶ nothing changes
 *     others, in production         ──▶ it is refused, unless it only adds some
 *     no handler is running         ──▶ a reload takes the new handlers
 *     a source file was edited      ──▶ the runtime stops, and starts with them
 *     otherwise                     ──▶ the reload waits until no handler is running
 *
 * With `ownThread`, both threads have one of these: see ../own-thread/README.md.
 */

import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { getEnvironmentData, threadId } from 'node:worker_threads';
import { messageOf } from '../../../../core/kit/errors.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { SerialQueue } from '../../../../core/kit/serial-queue.ts';
import { AdminClient } from '../../../ensemble/admin/admin-client.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import { isProduction } from '../../../kit/production.ts';
import { withAnySignal } from '../../../kit/shared-abort.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { linkToOwner, RuntimeConnectionError } from '../../calls/link/http-link.ts';
import { RemoteRuntime } from '../../calls/remote/remote-runtime.ts';
import { rcFileIn } from '../../config/find.ts';
import { kindOfFile } from '../../config/kind-of-file.ts';
import { inspectConfig } from '../../config/load.ts';
import { isOfApp, listFolderOf, listHandlers } from '../../data/directory/handler-list.ts';
import { connectTo, JoinFolder } from '../../data/directory/join-folder.ts';
import { untilLoaded } from '../../services/processes/until-loaded.ts';
import { onStopSignal } from '../../services/signals/stop-signals.ts';
import { HELD_UP_MS, JoinedRuntime } from '../join/joined-runtime.ts';
import { type GuestThread, hasPipelines, type Start, Succession } from '../join/succession.ts';
import type { Supervisor } from '../own-thread/supervisor.ts';
import { loadForStart, loadOptionsOf, type ReadyReport, warnOfIgnoredVariables } from '../start-runtime.ts';
import { type AppParts, adjustFor, otherPoolWarnings, readHandler, readPlugins } from './app-config.ts';
import {
  type AppHost,
  type AppStartOptions,
  apps,
  type Definition,
  isOnDisk,
  type Place,
  tellThreads,
  wantsOwnThread,
} from './definition.ts';
import { guestHooks } from './guest-hooks.ts';
import { isolatedContent, isolatedOptions, warnIfTest } from './in-tests.ts';
import { compareApps, missingIn, outlineOf } from './second-app.ts';
import { hasWork, isAwaited, Shutdown } from './shutdown.ts';
import { lastEditMs } from './source-edits.ts';

const ONE_APP = 'pass all handlers to one defineApp, or give each app its own ensemble.dataDir';
const OTHER_THREAD =
  'a running app cannot gain or lose ownThread. Restart the process, and start the app with the handlers before any other defineApp';
const IDLE_POLL_MS = 20;
/** How long the first calls of a new evaluation wait for running handlers, so that they get its code. */
const IDLE_WAIT_MS = 500;
/** How long a stop waits for a start, whose calls it would fail. A start may wait forever, for a frozen owner or a backup. */
const START_WAIT_MS = 10_000;
/**
 * How long an idle runtime stays during a shutdown. It stays longer if a new start would find less: its data is in memory, or another
 * machine may take its backup. The same goes once a late call has shown that the host is still at work.
 */
const LINGER_MS = { short: 1000, long: 5000 };

interface LoadedApp extends Start, AppParts {
  readonly definition: Definition;
  /** The file that its own thread imports. Null if it runs on this thread. */
  readonly threadModule: string | null;
}

/** The main thread, as an app on its own thread sees it. */
interface MainThread extends GuestThread {
  onJoining(joined: JoinedRuntime): void;
  /** A stop begins there, because its consumers and locks end first. */
  stopApp(): Promise<boolean>;
}

/** What the app holds between a start and its stop. */
interface Membership {
  readonly joined: JoinedRuntime;
  readonly succession: Succession;
  /** Set if the app runs on its own thread. `joined` is then always a guest. */
  readonly thread: Supervisor | null;
  inForce: LoadedApp;
  /** Each resolves once its definition, or a later one, applies. */
  readonly updates: WeakMap<Definition, Promise<void>>;
}

/** Reads the configuration, and opens nothing. @throws ConfigError for an unreadable file */
export async function hostOf(definition: Definition): Promise<AppHost> {
  const { loaded } = await inspectConfig(loadOptionsOf(definition.options));
  const ofCommand = apps().commandsApp?.(loaded, definition);
  if (ofCommand !== undefined) return await ofCommand;
  const { directory, config } = loaded;
  const { dataDir } = config.ensemble;
  const { byDataDir, testFolder, ownThread } = apps();
  const testDir = testFolder === undefined ? null : join(testFolder, String(byDataDir.size));
  const host =
    byDataDir.get(dataDir) ??
    ownThread?.hostOf(dataDir, definition) ??
    parentsApp(dataDir, definition, isOnDisk(loaded)) ??
    new SharedApp(definition, { directory, dataDir, testDir });
  byDataDir.set(dataDir, host);
  return host;
}

/** A handler file may import its app. Its thread only makes calls: as a guest, it could take over from the thread that runs it. */
export function parentsApp(dataDir: string, { options }: Definition, usesDisk = true): AppHost | null {
  const { joinedAt, thread, isCommand } = propertiesOf(getEnvironmentData(`threadkeeper.app ${dataDir}`));
  if (typeof joinedAt !== 'string' || thread === threadId) return null;
  if (isCommand && !usesDisk) return null;
  if (isCommand) void askForSocket(dataDir);
  const log = options.log ?? createLog('runtime');
  const folder = new JoinFolder(joinedAt);
  const remote = new RemoteRuntime(linkToOwner(folder, { ...options, dataDir, log }), log);
  return {
    isRunning: false,
    async isParentStarting() {
      const owner = await connectTo(folder.ownerSocket);
      if (typeof owner !== 'string') owner.destroy();
      return owner === 'nobody';
    },
    runtimeFor: async () => remote,
    start: async () => {},
    async stop() {
      // A command's app stops with the process.
      if (isCommand) return true;
      throw new Error('only the thread that has started the app can stop it');
    },
  };
}

/** Never rejects: without the socket, the calls fail. */
async function askForSocket(dataDir: string): Promise<void> {
  const clients = await AdminClient.connectAll(process.pid).catch(() => []);
  await Promise.allSettled(clients.map((client) => client.ask('join.open', { dataDir }).finally(() => client.close())));
}

export class SharedApp implements AppHost {
  readonly #place: Place;
  readonly #mainThread: MainThread | undefined;
  readonly #changes = new SerialQueue();
  readonly #refused = new WeakSet<Definition>();
  /** The newest definition whose handlers should run. */
  #latest: Definition;
  #membership: Promise<Membership> | null = null;
  /** The membership's runtime, already while it joins. */
  #joined: JoinedRuntime | null = null;
  /** The membership's runtime, by the definitions whose calls have nothing more to wait for. */
  #running = new WeakMap<Definition, RemoteRuntime>();
  /** Aborted once a start has asked for a standby. */
  #standby = new AbortController();
  #abandon = new AbortController();
  #offSignals: (() => void) | null = null;
  /** From a SIGTERM or SIGINT to which the host listens too, until `stop`. */
  #shutdown: Shutdown | null = null;
  /** What the last stop of an idle runtime has returned, during a shutdown. */
  #rested: boolean | null = null;
  #calledMs = 0;
  #stopping: Promise<boolean> | null = null;
  /** The evaluations up to this number don't start a stopped app by a call. */
  #lastStopped = 0;
  #stops = 0;

  constructor(definition: Definition, place: Place, mainThread?: MainThread) {
    this.#place = place;
    this.#mainThread = mainThread;
    this.#latest = definition;
  }

  get isRunning(): boolean {
    return this.#membership !== null && this.#stopping === null;
  }

  get runtimeInHook(): Runtime | undefined {
    const { testDir, dataDir } = this.#place;
    return phases.starting.has(testDir ?? dataDir) ? this.#joined?.starting : undefined;
  }

  lastEditMs(): Promise<number> {
    return lastEditMs(this.#place.directory, this.#place.dataDir);
  }

  async runtimeFor(definition: Definition): Promise<RemoteRuntime> {
    if (this.#stopping !== null) {
      if (definition.number > this.#lastStopped) return await this.start(definition);
      if (this.#membership === null)
        throw new RuntimeConnectionError('CLOSED', 'the app has stopped: call app.start() to run it again');
      // Running handlers may still call.
      return (await this.#membership).joined;
    }
    this.#calledMs = monotonicMs();
    if (this.#membership === null) {
      if (this.#shutdown === null && (isProduction() || definition.number > this.#latest.number))
        this.#latest = definition;
      this.#membership = this.#join(this.#latest);
    }
    const running = this.#running;
    const membership = await this.#membership;
    // Waits only for this definition's update: the caller may be an old handler that a later update waits for.
    if (!membership.updates.has(definition)) membership.updates.set(definition, this.#update(membership, definition));
    await membership.updates.get(definition);
    running.set(definition, membership.joined);
    return membership.joined;
  }

  runningFor(definition: Definition): RemoteRuntime | undefined {
    // A shutdown has to see each call.
    return this.isRunning && this.#shutdown === null ? this.#running.get(definition) : undefined;
  }

  async start(definition: Definition, { standby }: AppStartOptions = {}): Promise<RemoteRuntime> {
    const [stopping, stops] = [this.#stopping, this.#stops];
    if (stopping !== null) await stopping.catch(() => {}); // its caller has the error
    // A stop that came meanwhile wins.
    if (this.#stops === stops && stopping !== null) [this.#stopping, this.#lastStopped] = [null, 0];
    if (standby === true) this.#standby.abort();
    const runtime = await this.runtimeFor(definition);
    const membership = await this.#membership;
    if (membership?.joined.owned?.allProcesses)
      await untilLoaded(membership.joined.owned.pipelines, membership.succession.log);
    if (membership?.thread) await membership.thread.untilLoaded();
    return runtime;
  }

  stop(definition?: Definition): Promise<boolean> {
    if (definition !== undefined && this.#refused.has(definition)) return Promise.resolve(true);
    return this.#mainThread?.stopApp() ?? this.stopHere();
  }

  stopHere(): Promise<boolean> {
    this.#lastStopped = Math.max(this.#lastStopped, apps().evaluations);
    this.#stops += 1;
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  async #stop(): Promise<boolean> {
    const abandon = (): void =>
      this.#abandon.abort(new RuntimeConnectionError('CLOSED', 'the app stopped during its start'));
    const timer = setTimeout(abandon, START_WAIT_MS);
    const membership = await this.#membership?.catch(() => null);
    clearTimeout(timer);
    try {
      return ((await this.#changes.run(() => membership?.joined.stop())) ?? true) && this.#rested !== false;
    } finally {
      [this.#shutdown, this.#rested] = [null, null];
      this.#leave();
    }
  }

  #leave(): void {
    this.#standby = new AbortController();
    this.#membership = null;
    this.#joined = null;
    this.#running = new WeakMap();
    if (this.#shutdown !== null) return;
    this.#offSignals?.();
    this.#offSignals = null;
  }

  async #join(definition: Definition): Promise<Membership> {
    const { signal, signals, connectTimeoutMs, log = createLog('runtime') } = definition.options;
    const shutdown = this.#shutdown;
    this.#abandon = new AbortController();
    this.#refused.delete(definition);
    if (signals !== false) this.#offSignals ??= this.#listen(log);
    try {
      const inForce = await loadApp(definition, this.#place);
      // The thread that runs the app gives the warnings.
      const runsHere = inForce.threadModule === null;
      if (runsHere && this.#place.testDir === null) warnOfIgnoredVariables(definition.options, inForce.loaded);
      if (runsHere) warnOfIgnoredRcFile(definition, log);
      const succession = new Succession(inForce, null, connectTimeoutMs, this.#mainThread);
      tellThreads(this.#place.dataDir, { joinedAt: succession.dataDir });
      const guest = runsHere ? null : await this.#threadGuest(succession);
      const joined = guest ?? new JoinedRuntime(succession);
      this.#joined = joined;
      this.#mainThread?.onJoining(joined);
      joined.consumers.guestHooks = guestHooks(definition.options.plugins, succession.log);
      const updates = new WeakMap([[definition, Promise.resolve()]]);
      const membership = { joined, succession, thread: guest?.thread ?? null, inForce, updates };
      if (shutdown !== null) {
        logLateCall(membership, shutdown);
        void this.#windDown(membership, shutdown);
      }
      await withAnySignal([signal, this.#abandon.signal], (until) => joined.join(until, this.#standby.signal));
      if (runsHere && joined.owned === null && !succession.isStandby) warnIfTest(succession);
      return membership;
    } catch (error) {
      this.#leave();
      throw error;
    }
  }

  async #threadGuest(succession: Succession) {
    const { ThreadGuest } = await import('../own-thread/thread-guest.ts');
    return new ThreadGuest({
      succession,
      place: this.#place,
      options: () => this.#latest.options,
      stop: () => void this.#stopAndLog(succession.log),
    });
  }

  async #stopAndLog(log: Log): Promise<void> {
    await this.stop().catch((error: unknown) => log('error', `the stop has failed: ${messageOf(error)}`));
  }

  #listen(log: Log): () => void {
    // A server that shuts down may still load a route.
    const stayStopped = (): void => {
      this.#lastStopped = Number.POSITIVE_INFINITY;
    };
    return onStopSignal({
      log,
      hasWork: async () => {
        const membership = await this.#membership?.catch(() => null); // its callers have the error
        return membership != null && (await hasAnyWork(membership));
      },
      isAwaited: (sinceMs) => this.#joined !== null && isAwaited(this.#joined, sinceMs),
      windDown: (signal, { finishesWork }) => {
        stayStopped();
        if (this.#shutdown !== null || !this.isRunning) return;
        const shutdown = new Shutdown(finishesWork);
        this.#shutdown = shutdown;
        log('info', `${signal}: calls are served until app.stop()`);
        this.#membership?.then((membership) => this.#windDown(membership, shutdown)).catch(() => {}); // the start has failed
      },
      stop: async () => {
        stayStopped();
        await this.#stopAndLog(log);
      },
    });
  }

  /** Runs until the membership ends. Never rejects. */
  async #windDown(membership: Membership, shutdown: Shutdown): Promise<void> {
    const { joined, succession, thread, inForce } = membership;
    const hasReaders = (): boolean => shutdown.finishesWork || shutdown.hasReaders(joined);
    joined.windDown(hasReaders);
    void thread?.windDown(() => ({ hasReaders: hasReaders(), hasRequests: shutdown.hasRequests() }));
    await this.#membership?.catch(() => {}); // its callers have the error
    let hasTold = false;
    for (let idleSinceMs = monotonicMs(); this.isRunning && !succession.leaving.aborted; await pause(IDLE_POLL_MS)) {
      if (shutdown.hasRequests() || (shutdown.finishesWork && (await hasAnyWork(membership))))
        idleSinceMs = monotonicMs();
      if (!hasTold && monotonicMs() - idleSinceMs >= HELD_UP_MS) hasTold = joined.logPendingCalls('the shutdown');
      shutdown.isVolatile ||= hasDataInMemory(membership);
      const isCostly = shutdown.isVolatile || inForce.loaded.config.ensemble.backup !== null;
      const lingerMs = isCostly || this.#rested !== null ? LINGER_MS.long : LINGER_MS.short;
      if (monotonicMs() - idleSinceMs < lingerMs || shutdown.hasCallers(joined) || thread?.hasCallers) continue;
      await this.#changes
        .run(() => this.#rest(membership, shutdown))
        .catch((error: unknown) => succession.log('error', `the stop has failed: ${messageOf(error)}`));
      idleSinceMs = monotonicMs();
    }
  }

  async #rest(membership: Membership, shutdown: Shutdown): Promise<void> {
    const { joined, thread } = membership;
    const wasOwner = joined.owned !== null || thread !== null;
    if (wasOwner) this.#rested = await joined.rest();
    // The pause gives a call that has just got the runtime time to register as pending.
    const beforeMs = monotonicMs();
    await pause(IDLE_POLL_MS);
    if (!this.isRunning) return;
    if (this.#calledMs < beforeMs && !shutdown.hasCallers(joined)) {
      this.#leave();
      await joined.stop();
    } else if (wasOwner) {
      logLateCall(membership, shutdown);
      joined.rejoin();
    }
  }

  async #update(membership: Membership, definition: Definition): Promise<void> {
    const { joined, succession, updates } = membership;
    const fail = (error: unknown): never => {
      updates.delete(definition);
      this.#running.delete(definition);
      succession.log('error', `cannot take the new handlers: ${messageOf(error)}`);
      throw error;
    };
    const next = await loadApp(definition, this.#place).catch(fail);
    const { inForce } = membership;
    const { takesOver, lost } = compareApps(next, inForce, this.#latest);
    if (lost.length > 0 && isProduction()) {
      const refusal = `defineApp was called twice for data directory ${succession.dataDir}, and ${lost.join(', ')} would not run: ${ONE_APP}`;
      this.#refused.add(definition);
      succession.log('error', refusal);
      throw new Error(refusal);
    }
    if (!takesOver) return logLost(lost, succession.log);
    if ((next.threadModule === null) !== (membership.thread === null)) fail(new Error(OTHER_THREAD));
    this.#latest = definition;
    const isAlike = outlineOf(next) === outlineOf(inForce);
    const isEdited = !isAlike || (await this.lastEditMs()) > inForce.definition.evaluatedMs;
    if (isEdited && hasPipelines(inForce) && joined.owned === null && membership.thread === null)
      succession.log(
        'warn',
        `another process owns ${succession.dataDir} and runs its own handlers: stop it to run the edited ones`,
      );
    const isWaiting = !isEdited && isBusy(joined);
    const taking = this.#take(membership, next, isEdited ? 'interrupt' : 'wait').catch(fail);
    await (isWaiting ? Promise.race([taking, pause(IDLE_WAIT_MS)]) : taking);
  }

  async #take(membership: Membership, next: LoadedApp, ifBusy: 'interrupt' | 'wait'): Promise<void> {
    const { joined, succession } = membership;
    const isWanted = (): boolean => this.isRunning && !succession.leaving.aborted && next.definition === this.#latest;
    while (ifBusy === 'wait' && isWanted() && isBusy(joined)) await pause(IDLE_POLL_MS);
    await this.#changes.run(async () => {
      if (!isWanted()) return;
      succession.start = next;
      const { inForce } = membership;
      // A stand-in has no configuration to reload.
      const isStandIn =
        !hasPipelines(inForce) && (joined.owned?.hasWorkersData !== false || inForce.start.pipelines === false);
      if (membership.thread !== null) await this.#reloadThread(membership, next, ifBusy);
      else if (isStandIn || (ifBusy === 'interrupt' && isBusy(joined))) await this.#restart(joined, succession.log);
      else await joined.owned?.liveConfig.applyLoaded(next.loaded);
      logLost(missingIn(next, inForce), succession.log);
      membership.inForce = next;
      if (joined.owned !== null) tellCommands(next);
    });
  }

  /** Only a new thread imports all the code again. */
  async #reloadThread(membership: Membership, next: LoadedApp, ifBusy: 'interrupt' | 'wait'): Promise<void> {
    const { joined, succession, inForce } = membership;
    const { isEditedSince } = await import('../own-thread/app-module.ts');
    const files = [next.threadModule, next.loaded.file].filter((file) => file !== null);
    if (ifBusy === 'wait' && !files.some((file) => isEditedSince(file, inForce.definition.evaluatedMs))) return;
    if (hasDataInMemory(membership))
      succession.log('warn', "a reload replaces the app's thread, so its data in memory is lost");
    await this.#restart(joined, succession.log);
  }

  async #restart(joined: JoinedRuntime, log: Log): Promise<void> {
    log('info', 'the code has changed: running handlers finish as at a stop, and the new ones take over');
    try {
      await joined.restart();
    } catch (error) {
      await joined.stop().finally(() => this.#leave());
      throw error;
    }
  }
}

/** @throws ConfigError, PluginError */
async function loadApp(definition: Definition, { testDir }: Place): Promise<LoadedApp> {
  const options = testDir === null ? definition.options : isolatedOptions(definition.options, testDir);
  const isolate = (content: unknown): unknown => (testDir === null ? content : isolatedContent(content));
  let written: unknown;
  const { loaded: plain } = await inspectConfig({
    ...loadOptionsOf(options),
    adjust: (found) => (written = isolate(found)),
  });
  if (plain.file !== null && kindOfFile(plain.file) === 'zoo.cfg')
    throw new TypeError(`defineApp needs an rc file or none, and ${plain.file} is a zoo.cfg`);
  const handlers = await Promise.all(
    (options.handlers ?? []).map((one) => readHandler(one, plain.directory, options.log)),
  );
  // Refuse a job without `run` now. Otherwise a guest would fail only when it takes over.
  const idle = handlers.find(({ use }) => propertiesOf(propertiesOf(use).runs).hasRun === false);
  if (idle !== undefined && options.pipelines !== false)
    throw new TypeError(`job ${idle.name} needs a function run. To only add such jobs, take it out of handlers`);
  const onReady = (ready: ReadyReport): void | Promise<void> => {
    tellCommands(app);
    return options.onReady?.(ready);
  };
  const plugins = readPlugins(options.plugins);
  const adjust = adjustFor({ handlers, plugins }, plain);
  const { loaded, start } = await loadForStart({ ...options, onReady }, (content) => adjust(isolate(content)));
  const warnings = [...loaded.warnings, ...otherPoolWarnings(written, handlers, plain)];
  const threadModule = wantsOwnThread(options)
    ? (await import('../own-thread/app-module.ts')).appModuleOf(options.ownThread)
    : null;
  const app = { loaded: { ...loaded, warnings }, start, definition, handlers, plugins, threadModule };
  return app;
}

/** Someone who expects `config` to be merged with the rc file would otherwise wait for pipelines that never run. */
function warnOfIgnoredRcFile({ options: { config, cwd = process.cwd() } }: Definition, log: Log): void {
  const file = config === undefined ? undefined : rcFileIn(cwd);
  if (file === undefined) return;
  const fix = 'To use the file, move those settings into it, and leave config out. Otherwise, rename the file';
  log('warn', `${file} is ignored because you pass config to defineApp. ${fix}`);
}

/** A full disk must not fail the start. A process without pipelines leaves its worker's list alone. */
function tellCommands(app: LoadedApp): void {
  const {
    loaded,
    handlers,
    plugins,
    start: { log = createLog('runtime') },
  } = app;
  const { ensemble } = loaded.config;
  if (!hasPipelines(app) && isOfApp(listFolderOf(ensemble))) return;
  try {
    if (!ensemble.inMemory)
      listHandlers(
        ensemble,
        handlers,
        plugins.map(([{ name }]) => name),
      );
  } catch (error) {
    log('warn', `config lint and events forget will not know the app's handlers: ${messageOf(error)}`);
  }
}

function hasDataInMemory({ joined, thread, inForce }: Membership): boolean {
  if (thread !== null) return thread.hasDataInMemory;
  return inForce.loaded.config.ensemble.inMemory || joined.owned?.pipelines.hasTopicInMemory === true;
}

function logLateCall({ succession: { log } }: Membership, { isVolatile }: Shutdown): void {
  const text = 'a call has come late in the shutdown, so the app starts again';
  if (isVolatile) log('warn', `${text}, without what it had in memory: to keep that, set signals: false`);
  else log('info', text);
}

function logLost(pipelines: readonly string[], log: Log): void {
  for (const name of pipelines)
    log('warn', `pipeline ${name} is removed, because a later defineApp does not have it. To keep it, ${ONE_APP}`);
}

async function hasAnyWork({ joined, thread }: Membership): Promise<boolean> {
  return hasWork(joined) || (await thread?.hasWork()) === true;
}

function isBusy({ owned }: JoinedRuntime): boolean {
  return owned?.pipelines.status().pipelines.some(({ running, tasks }) => running + (tasks?.running ?? 0) > 0) === true;
}
