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
import { AdminClient } from '../../../kit/admin/admin-client.ts';
import { monotonicMs } from '../../../kit/clock.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import { isProduction } from '../../../kit/production.ts';
import { within } from '../../../kit/race-abort.ts';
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

/** One join, from its beginning until the app leaves. */
interface Stay {
  readonly membership: Promise<Membership>;
  /** The membership's runtime, already while it joins. */
  joined?: JoinedRuntime;
  /** The definitions whose calls have nothing more to wait for. */
  readonly served: WeakSet<Definition>;
  /** Aborted once a start has asked for a standby. */
  readonly standby: AbortController;
  readonly abandon: AbortController;
}

type Phase = 'idle' | 'running' | 'winding down' | 'resting' | 'stopping' | 'stopped';
type Change = 'join' | 'leave' | 'signal' | 'stop' | 'end' | 'start';

/** The phase that follows each change. A change that a row lacks does nothing. shutdown.ts explains why an app rests. */
const NEXT: Readonly<Record<Phase, Partial<Record<Change, Phase>>>> = {
  idle: { join: 'running', stop: 'stopping' },
  running: { leave: 'idle', signal: 'winding down', stop: 'stopping' },
  'winding down': { leave: 'resting', stop: 'stopping' },
  resting: { join: 'winding down', stop: 'stopping' },
  stopping: { leave: 'stopping', stop: 'stopping', end: 'stopped' },
  stopped: { stop: 'stopped', start: 'idle' },
};

interface Life {
  readonly phase: Phase;
  readonly stay: Stay | null;
  /** It lasts from a signal to which the host listens too, until the app has stopped. */
  readonly shutdown: Shutdown | null;
  /** The latest call of `stop`. Only an evaluation with a number above `upTo` starts the app again by a call. */
  readonly stop: { readonly done: Promise<boolean>; readonly upTo: number } | null;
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
  #life: Life = { phase: 'idle', stay: null, shutdown: null, stop: null };
  #offSignals: (() => void) | null = null;

  constructor(definition: Definition, place: Place, mainThread?: MainThread) {
    this.#place = place;
    this.#mainThread = mainThread;
    this.#latest = definition;
  }

  get isRunning(): boolean {
    return this.#life.phase === 'running' || this.#life.phase === 'winding down';
  }

  get runtimeInHook(): Runtime | undefined {
    const { testDir, dataDir } = this.#place;
    return phases.starting.has(testDir ?? dataDir) ? this.#life.stay?.joined?.starting : undefined;
  }

  lastEditMs(): Promise<number> {
    return lastEditMs(this.#place.directory, this.#place.dataDir);
  }

  async runtimeFor(definition: Definition): Promise<RemoteRuntime> {
    const { stop, shutdown } = this.#life;
    if (stop !== null && definition.number > stop.upTo) return await this.start(definition);
    if (shutdown !== null) shutdown.calledMs = monotonicMs();
    const stay = this.#life.stay ?? this.#beginStay(definition);
    const membership = await stay.membership;
    // Running handlers may still call during a stop.
    if (stop !== null) return membership.joined;
    // Waits only for this definition's update: the caller may be an old handler that a later update waits for.
    if (!membership.updates.has(definition)) membership.updates.set(definition, this.#update(membership, definition));
    await membership.updates.get(definition);
    stay.served.add(definition);
    return membership.joined;
  }

  runningFor(definition: Definition): RemoteRuntime | undefined {
    const { phase, stay } = this.#life;
    // A shutdown has to see each call.
    return phase === 'running' && stay?.served.has(definition) ? stay.joined : undefined;
  }

  async start(definition: Definition, { standby }: AppStartOptions = {}): Promise<RemoteRuntime> {
    const { stop } = this.#life;
    if (stop !== null) await stop.done.catch(() => {}); // its caller has the error
    // A stop that came meanwhile wins.
    if (this.#life.stop === stop) this.#change('start', { stop: null });
    const joining = this.runtimeFor(definition);
    if (standby === true) this.#life.stay?.standby.abort();
    const [runtime, membership] = await Promise.all([joining, this.#life.stay?.membership]);
    if (membership?.joined.owned?.allProcesses)
      await untilLoaded(membership.joined.owned.pipelines, membership.succession.log);
    if (membership?.thread) await membership.thread.untilLoaded();
    return runtime;
  }

  stop(definition?: Definition): Promise<boolean> {
    if (definition !== undefined && this.#refused.has(definition)) return Promise.resolve(true);
    return this.#mainThread?.stopApp() ?? this.stopHere();
  }

  /** @param isFinal  set after a signal: a server that shuts down may still load a route, which must not start the app */
  stopHere(isFinal = this.#life.shutdown !== null): Promise<boolean> {
    const { done = this.#stop(this.#life), upTo = 0 } = this.#life.stop ?? {};
    this.#change('stop', { stop: { done, upTo: isFinal ? Infinity : Math.max(upTo, apps().evaluations) } });
    return done;
  }

  /** @returns false if the current phase ignores this change */
  #change(change: Change, fields: Partial<Life>): boolean {
    const phase = NEXT[this.#life.phase][change];
    if (phase === undefined) return false;
    this.#life = { ...this.#life, ...fields, phase };
    if (phase === 'idle' || phase === 'stopped') {
      this.#offSignals?.();
      this.#offSignals = null;
    }
    return true;
  }

  async #stop({ stay, shutdown }: Life): Promise<boolean> {
    const abandon = () => stay?.abandon.abort(new RuntimeConnectionError('CLOSED', 'the app stopped during its start'));
    const timer = setTimeout(abandon, START_WAIT_MS);
    const membership = await stay?.membership.catch(() => null);
    clearTimeout(timer);
    try {
      return ((await this.#changes.run(() => membership?.joined.stop())) ?? true) && shutdown?.rested !== false;
    } finally {
      this.#change('end', { stay: null, shutdown: null });
    }
  }

  #beginStay(caller: Definition): Stay {
    const { phase, stop, shutdown } = this.#life;
    if (stop) throw new RuntimeConnectionError('CLOSED', 'the app has stopped: call app.start() to run it again');
    if (phase === 'idle' && (isProduction() || caller.number > this.#latest.number)) this.#latest = caller;
    const { signals, log = createLog('runtime') } = this.#latest.options;
    this.#refused.delete(this.#latest);
    if (signals !== false) this.#offSignals ??= this.#listen(log);
    const membership = loadApp(this.#latest, this.#place).then((app) => this.#join(app, stay, shutdown));
    membership.catch(() => this.#change('leave', { stay: null })); // its callers get the error
    const [standby, abandon] = [new AbortController(), new AbortController()];
    const stay: Stay = { membership, served: new WeakSet(), standby, abandon };
    this.#change('join', { stay });
    return stay;
  }

  async #join(inForce: LoadedApp, stay: Stay, shutdown: Shutdown | null): Promise<Membership> {
    const { definition } = inForce;
    const { signal, connectTimeoutMs, log = createLog('runtime') } = definition.options;
    // The thread that runs the app gives the warnings.
    const runsHere = inForce.threadModule === null;
    if (runsHere && this.#place.testDir === null) warnOfIgnoredVariables(definition.options, inForce.loaded);
    if (runsHere) warnOfIgnoredRcFile(definition, log);
    const succession = new Succession(inForce, null, connectTimeoutMs, this.#mainThread);
    tellThreads(this.#place.dataDir, { joinedAt: succession.dataDir });
    const guest = runsHere ? null : await this.#threadGuest(succession);
    const joined = guest ?? new JoinedRuntime(succession);
    stay.joined = joined;
    this.#mainThread?.onJoining(joined);
    joined.consumers.guestHooks = guestHooks(definition.options.plugins, succession.log);
    const updates = new WeakMap([[definition, Promise.resolve()]]);
    const membership = { joined, succession, thread: guest?.thread ?? null, inForce, updates };
    if (shutdown !== null) {
      logLateCall(membership, shutdown);
      void this.#windDown(membership, shutdown);
    }
    await withAnySignal([signal, stay.abandon.signal], (until) => joined.join(until, stay.standby.signal));
    if (runsHere && joined.owned === null && !succession.isStandby) warnIfTest(succession);
    return membership;
  }

  async #threadGuest(succession: Succession) {
    const { ThreadGuest } = await import('../own-thread/thread-guest.ts');
    const stop = (): void => void logFailedStop(this.stop(), succession.log);
    return new ThreadGuest({ succession, place: this.#place, options: () => this.#latest.options, stop });
  }

  #listen(log: Log): () => void {
    return onStopSignal({
      log,
      hasWork: async () => (await this.#life.stay?.membership.then(hasAnyWork, () => false)) === true,
      isAwaited: (sinceMs) => this.#life.stay?.joined !== undefined && isAwaited(this.#life.stay.joined, sinceMs),
      windDown: (signal, { finishesWork }) => {
        if (this.#life.phase === 'stopping') void this.stopHere(true);
        const shutdown = new Shutdown(finishesWork);
        if (!this.#change('signal', { shutdown })) return;
        log('info', `${signal}: calls are served until app.stop()`);
        this.#life.stay?.membership.then((membership) => this.#windDown(membership, shutdown)).catch(() => {}); // the start has failed
      },
      stop: () => logFailedStop(this.stopHere(true), log),
    });
  }

  /** Runs until the membership ends. Never rejects. */
  async #windDown(membership: Membership, shutdown: Shutdown): Promise<void> {
    const { joined, succession, thread, inForce } = membership;
    const hasReaders = (): boolean => shutdown.finishesWork || shutdown.hasReaders(joined);
    joined.windDown(hasReaders);
    void thread?.windDown(() => ({ hasReaders: hasReaders(), hasRequests: shutdown.hasRequests() }));
    await this.#life.stay?.membership.catch(() => {}); // its callers have the error
    let hasTold = false;
    for (let idleSinceMs = monotonicMs(); this.isRunning && !succession.leaving.aborted; await pause(IDLE_POLL_MS)) {
      if (shutdown.hasRequests() || (shutdown.finishesWork && (await hasAnyWork(membership))))
        idleSinceMs = monotonicMs();
      if (!hasTold && monotonicMs() - idleSinceMs >= HELD_UP_MS) hasTold = joined.logPendingCalls('the shutdown');
      shutdown.isVolatile ||= hasDataInMemory(membership);
      const isCostly = shutdown.isVolatile || inForce.loaded.config.ensemble.backup !== null;
      const lingerMs = isCostly || shutdown.rested !== null ? LINGER_MS.long : LINGER_MS.short;
      if (monotonicMs() - idleSinceMs < lingerMs || shutdown.hasCallers(joined) || thread?.hasCallers) continue;
      const resting = this.#changes.run(() => this.#rest(membership, shutdown));
      await logFailedStop(resting, succession.log);
      idleSinceMs = monotonicMs();
    }
  }

  async #rest(membership: Membership, shutdown: Shutdown): Promise<void> {
    const { joined, thread } = membership;
    const wasOwner = joined.owned !== null || thread !== null;
    if (wasOwner) shutdown.rested = await joined.rest();
    // The pause gives a call that has just got the runtime time to register as pending.
    const beforeMs = monotonicMs();
    await pause(IDLE_POLL_MS);
    if (!this.isRunning) return;
    if (shutdown.calledMs < beforeMs && !shutdown.hasCallers(joined)) {
      this.#change('leave', { stay: null });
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
      this.#life.stay?.served.delete(definition);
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
    await (isWaiting ? within(IDLE_WAIT_MS, taking) : taking);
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
        !hasPipelines(inForce) &&
        (joined.owned?.parts.role.hasWorkersData !== false || inForce.start.pipelines === false);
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
      await joined.stop().finally(() => this.#change('leave', { stay: null }));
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
  const adjust = adjustFor({ handlers, plugins, tables: options.tables }, plain);
  const { loaded, start } = await loadForStart({ ...options, onReady }, (content) => adjust(isolate(content)));
  const warnings = [...loaded.warnings, ...otherPoolWarnings(written, handlers, plain)];
  const threadModule = wantsOwnThread(options)
    ? (await import('../own-thread/app-module.ts')).appModuleOf(options.ownThread)
    : null;
  const app = { loaded: { ...loaded, warnings }, start, definition, handlers, plugins, threadModule };
  return app;
}

/** Someone who expects `config` to be merged with the rc file would otherwise wait for pipelines that never run. A test means to ignore it. */
function warnOfIgnoredRcFile({ options: { config, cwd = process.cwd() } }: Definition, log: Log): void {
  const file = config === undefined || config.ensemble?.inMemory === true ? undefined : rcFileIn(cwd);
  if (file === undefined) return;
  const fix = 'To use the file, move those settings into it, and leave config out. Otherwise, rename the file';
  log('warn', `${file} is ignored because you pass config to defineApp. ${fix}`);
}

/** A full disk must not fail the start. A process without pipelines leaves its worker's list alone. */
function tellCommands(app: LoadedApp): void {
  const { log = createLog('runtime') } = app.start;
  const { ensemble } = app.loaded.config;
  if (!hasPipelines(app) && isOfApp(listFolderOf(ensemble))) return;
  const plugins = app.plugins.map(([{ name }]) => name);
  try {
    if (!ensemble.inMemory) listHandlers(ensemble, app.handlers, plugins);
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

async function logFailedStop(stopping: Promise<unknown>, log: Log): Promise<void> {
  await stopping.catch((error: unknown) => log('error', `the stop has failed: ${messageOf(error)}`));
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
