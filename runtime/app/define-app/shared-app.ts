/**
 * The joined runtime behind all evaluations of `defineApp` for one data directory.
 *
 * A later evaluation is a hot reload or a second bundle, and its handlers cannot show which: bundles differ for the same code, and
 * an edited import leaves a handler's text as it was. So the source files decide whether running work may be interrupted:
 *
 *     same pipelines, in production ──▶ nothing changes
 *     no handler is running         ──▶ a reload takes the new handlers
 *     a source file was edited      ──▶ the runtime stops, and starts with them
 *     otherwise                     ──▶ the reload waits until no handler is running
 */

import { setTimeout as pause } from 'node:timers/promises';
import { getEnvironmentData, setEnvironmentData, threadId } from 'node:worker_threads';
import { messageOf } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { SerialQueue } from '../../../core/kit/serial-queue.ts';
import { createLog, type Log } from '../../kit/logger.ts';
import { withAnySignal } from '../../kit/shared-abort.ts';
import { kindOfFile } from '../config/kind-of-file.ts';
import { inspectConfig } from '../config/load.ts';
import { JoinFolder } from '../join/join-folder.ts';
import { JoinedRuntime } from '../join/joined-runtime.ts';
import { linkToOwner, type Start, Succession } from '../join/succession.ts';
import { RuntimeConnectionError } from '../remote/http-link.ts';
import { RemoteRuntime } from '../remote/remote-runtime.ts';
import { loadForStart, loadOptionsOf, type ReadyReport } from '../start-runtime.ts';
import { type AppHandler, adjustFor, readHandler } from './app-config.ts';
import { type AppHost, apps, type Definition } from './definition.ts';
import { listHandlers } from './handler-list.ts';
import { onSigterm } from './sigterm.ts';
import { hasEditsSince } from './source-edits.ts';

const IDLE_POLL_MS = 20;
/** How long the first calls of a new evaluation wait for running handlers, so that they get its code. */
const IDLE_WAIT_MS = 500;
/** How long a stop waits for a start, whose calls it would fail. A start may wait forever, for a frozen owner or a backup. */
const START_WAIT_MS = 10_000;

interface LoadedApp extends Start {
  readonly definition: Definition;
  readonly handlers: readonly AppHandler[];
}

/** From a start to its stop. */
interface Membership {
  readonly joined: JoinedRuntime;
  readonly succession: Succession;
  inForce: LoadedApp;
}

/** Reads the configuration, and opens nothing. @throws ConfigError for an unreadable file */
export async function hostOf(definition: Definition): Promise<AppHost> {
  const { dataDir } = (await inspectConfig(loadOptionsOf(definition.options))).loaded.config.ensemble;
  const { byDataDir } = apps();
  const host = byDataDir.get(dataDir) ?? parentsApp(dataDir, definition) ?? new SharedApp(definition);
  byDataDir.set(dataDir, host);
  return host;
}

/** A handler file may import its app. Its thread only makes calls: as a guest, it could take over from the thread that runs it. */
function parentsApp(dataDir: string, { options }: Definition): AppHost | null {
  const { joinedAt, thread } = propertiesOf(getEnvironmentData(`threadkeeper.app ${dataDir}`));
  if (typeof joinedAt !== 'string' || thread === threadId) return null;
  const log = options.log ?? createLog('runtime');
  const remote = new RemoteRuntime(linkToOwner(new JoinFolder(joinedAt), { ...options, dataDir, log }), log);
  return {
    isRunning: false,
    runtimeFor: async () => remote,
    start: async () => {},
    stop: () => Promise.reject(new Error('only the thread that has started the app can stop it')),
  };
}

class SharedApp implements AppHost {
  readonly #changes = new SerialQueue();
  #latest: Definition;
  #membership: Promise<Membership> | null = null;
  /** Resolves once the latest definition applies. Null: its next call sees to that. */
  #updated: Promise<Membership> | null = null;
  #abandon = new AbortController();
  #offSigterm = (): void => {};
  #stopping: Promise<boolean> | null = null;
  /** The evaluations up to this number don't start a stopped app by a call. */
  #lastStopped = 0;
  #stops = 0;

  constructor(definition: Definition) {
    this.#latest = definition;
  }

  get isRunning(): boolean {
    return this.#membership !== null && this.#stopping === null;
  }

  async runtimeFor(definition: Definition): Promise<RemoteRuntime> {
    if (this.#stopping !== null) {
      if (definition.number > this.#lastStopped) return await this.start(definition);
      if (this.#membership === null)
        throw new RuntimeConnectionError('CLOSED', 'the app has stopped: call app.start() to run it again');
      // Running handlers may still call.
      return (await this.#membership).joined;
    }
    if (definition.number > this.#latest.number) [this.#latest, this.#updated] = [definition, null];
    if (this.#membership === null) {
      this.#membership = this.#join(this.#latest);
      this.#updated = this.#membership;
    }
    // The caller may be an old handler that the update waits for.
    if (definition !== this.#latest) return (await this.#membership).joined;
    this.#updated ??= this.#membership.then((membership) => this.#update(membership, definition));
    return (await this.#updated).joined;
  }

  async start(definition: Definition): Promise<RemoteRuntime> {
    const [stopping, stops] = [this.#stopping, this.#stops];
    if (stopping !== null) await stopping.catch(() => {}); // its caller has the error
    // A stop that came meanwhile wins.
    if (this.#stops === stops) [this.#stopping, this.#lastStopped] = [null, 0];
    return await this.runtimeFor(definition);
  }

  stop(): Promise<boolean> {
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
      return (await this.#changes.run(() => membership?.joined.stop())) ?? true;
    } finally {
      this.#leave();
    }
  }

  #leave(): void {
    this.#membership = null;
    this.#offSigterm();
  }

  async #join(definition: Definition): Promise<Membership> {
    const { signal, connectTimeoutMs, log = createLog('runtime') } = definition.options;
    this.#abandon = new AbortController();
    this.#offSigterm = onSigterm(async () => {
      // A server that shuts down may still load a route.
      this.#lastStopped = Number.POSITIVE_INFINITY;
      await this.stop().catch((error: unknown) => log('error', `the stop has failed: ${messageOf(error)}`));
    });
    try {
      const inForce = await loadApp(definition);
      const succession = new Succession(inForce, null, connectTimeoutMs);
      const place = { joinedAt: succession.dataDir, thread: threadId };
      setEnvironmentData(`threadkeeper.app ${inForce.loaded.config.ensemble.dataDir}`, place);
      const joined = await withAnySignal([signal, this.#abandon.signal], (until) =>
        JoinedRuntime.join(succession, until),
      );
      return { joined, succession, inForce };
    } catch (error) {
      this.#leave();
      throw error;
    }
  }

  async #update(membership: Membership, definition: Definition): Promise<Membership> {
    const { inForce, joined, succession } = membership;
    const fail = (error: unknown): never => {
      if (this.#latest === definition) this.#updated = null;
      succession.log('error', `cannot take the new handlers: ${messageOf(error)}`);
      throw error;
    };
    const next = await loadApp(definition).catch(fail);
    const isAlike = outlineOf(next) === outlineOf(inForce);
    if (isAlike && process.env.NODE_ENV === 'production') return membership;
    const isEdited = !isAlike || (await hasEditsSince(next.loaded, inForce.definition.evaluatedMs));
    if (isEdited && joined.owned === null)
      succession.log(
        'warn',
        `another process owns ${succession.dataDir} and runs its own handlers: stop it to run the edited ones`,
      );
    const isWaiting = !isEdited && isBusy(joined);
    const taking = this.#take(membership, next, isEdited ? 'interrupt' : 'wait').catch(fail);
    await (isWaiting ? Promise.race([taking, pause(IDLE_WAIT_MS)]) : taking);
    return membership;
  }

  async #take(membership: Membership, next: LoadedApp, ifBusy: 'interrupt' | 'wait'): Promise<void> {
    const { joined, succession } = membership;
    const isWanted = (): boolean =>
      this.isRunning && !succession.leaving.aborted && next.definition.number > membership.inForce.definition.number;
    while (ifBusy === 'wait' && isWanted() && isBusy(joined)) {
      if (next.definition !== this.#latest) return;
      await pause(IDLE_POLL_MS);
    }
    await this.#changes.run(async () => {
      if (!isWanted()) return;
      succession.start = next;
      if (ifBusy === 'interrupt' && isBusy(joined)) await this.#restart(joined, succession.log);
      else await joined.owned?.liveConfig.applyLoaded(next.loaded);
      membership.inForce = next;
      if (joined.owned !== null) tellCommands(next);
    });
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
async function loadApp(definition: Definition): Promise<LoadedApp> {
  const { options } = definition;
  const { loaded: plain } = await inspectConfig(loadOptionsOf(options));
  if (plain.file !== null && kindOfFile(plain.file) === 'zoo.cfg')
    throw new TypeError(`defineApp needs an rc file or none, and ${plain.file} is a zoo.cfg`);
  const handlers = await Promise.all((options.handlers ?? []).map((one) => readHandler(one, plain.directory)));
  const onReady = (ready: ReadyReport): void | Promise<void> => {
    tellCommands(app);
    return options.onReady?.(ready);
  };
  const app = { ...(await loadForStart({ ...options, onReady }, adjustFor(handlers, plain))), definition, handlers };
  return app;
}

/** A full disk must not fail the start. */
function tellCommands({ loaded, handlers, start: { log = createLog('runtime') } }: LoadedApp): void {
  const { dataDir, inMemory, connect } = loaded.config.ensemble;
  try {
    if (!inMemory && connect === null) listHandlers(dataDir, handlers);
  } catch (error) {
    log('warn', `config lint and events forget will not know the app's handlers: ${messageOf(error)}`);
  }
}

function outlineOf({ loaded }: LoadedApp): string {
  return JSON.stringify(loaded.config.pipelines.map(({ name, topic }) => [name, topic]));
}

function isBusy({ owned }: JoinedRuntime): boolean {
  return owned?.pipelines.status().pipelines.some(({ running, tasks }) => running + (tasks?.running ?? 0) > 0) === true;
}
