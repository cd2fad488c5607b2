/** One evaluation of `defineApp`, and the apps of this thread, which outlive the modules that define them. */

import { setEnvironmentData, threadId } from 'node:worker_threads';
import type { ConfiguredPlugin, Plugin } from '../../../../core/hooks/define.ts';
import type { TableDefinition } from '../../../../core/hooks/table-definition.ts';
import { createLog, type Log } from '../../../kit/logger.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import type { ConnectRuntimeOptions, RemoteRuntime } from '../../calls/remote/remote-runtime.ts';
import type { LoadedConfig } from '../../config/load.ts';
import type { JoinOptions, Start } from '../join/succession.ts';
import type { OpenedRuntime } from '../start-runtime.ts';

type AppPlugin = Plugin | ConfiguredPlugin;

/** The options of `defineApp`: those of `start`, how it shares its data directory, the handlers and the plugins. */
export interface AppOptions extends JoinOptions {
  /**
   * Handlers, jobs and workflows, or their files by path or URL. A file runs on worker threads, and so does a definition with `file`. Each
   * becomes a pipeline with its name, on its topic or else on a topic of its name. Default: only the pipelines of the rc file.
   *
   * Paths start at the rc file's folder, or else at the working directory. On Node.js, a handler never sees its caller's
   * `AsyncLocalStorage`, so put what it needs into the event.
   */
  readonly handlers?: readonly (Plugin | string | URL)[] | undefined;
  /**
   * SQL tables from `defineTable`, for `query` and `query$`. They join the rc file's `tables`, and replace an entry with their name.
   * Give each process of the app the same ones. Default: none.
   */
  readonly tables?: readonly TableDefinition[] | undefined;
  /**
   * Plugins with hooks or steps, as objects. They are loaded after those of the rc file, whose pipelines can use their steps by name. To
   * give one options, write `[plugin, options]`, or list `["its name", options]` in the rc file's `plugins`.
   */
  readonly plugins?: readonly (AppPlugin | readonly [plugin: AppPlugin, options: unknown])[] | undefined;
  /**
   * Makes this process a client of a worker: it runs no handlers, reads no configuration and has no data. `url` and `password` are
   * those of the worker's `ensemble.ui`. With an undefined or empty `url`, it is an ordinary app.
   *
   * `start` rejects for a wrong password. If the worker is down, it warns after 3 seconds and resolves. Calls then behave as those
   * of `connectRuntime`.
   */
  readonly remote?:
    | ({ readonly url?: string | URL | undefined } & Pick<ConnectRuntimeOptions, 'password' | 'ca'>)
    | undefined;
  /**
   * Pass `import.meta.url`, or `__filename`, to run the app on a worker thread, which imports this module again. Your server's thread
   * then only makes calls. It has no effect with `remote` or `pipelines: false`. Default false: the app runs on the main thread.
   *
   * Give the app a module of its own, outside any bundle, and call `defineApp` at its top level. Set up tracing and error
   * reporting in that module, so that the thread has them. The thread gets a copy of `process.env`, and its `process.stdin` is
   * empty except for the generator `stdin`. The hook `publishing` does not see the caller's `AsyncLocalStorage`.
   * `--max-old-space-size` applies to each thread.
   *
   * A thread that dies is replaced, after 0.25 to 10 seconds. The new one reads your code and your rc file again. An app with data
   * in memory stops instead. `stop` ends the thread, with the timers and connections of your module. Called on the thread, it never returns.
   * Health checks and metrics that speak of the main thread mean the app's thread. That thread can call a second app only if your
   * program has started it first.
   */
  readonly ownThread?: string | URL | false | undefined;
  /**
   * Set it to false if the app should listen to no signal. Then call `stop` yourself. Default true.
   *
   * If nobody else listens, SIGTERM, SIGINT or a closed terminal stops the app and ends the process. A second SIGINT ends it at
   * once, and so does any other SIGHUP.
   *
   * If you listen to SIGTERM, the app serves your calls until `stop`, and leaves other work to the next process.
   *
   * If you listen only to SIGINT, all work continues, so a script can finish its queue. The app then stops once nothing of your
   * program keeps the process alive. What your handlers and plugins keep open counts as your program's, unless you pass it to
   * `markAsOwn`. So do the connections of `sql` and `outbox`, the generator `stdin`, a Kafka login that expires, and a followed
   * file on Windows. With those, call `stop`.
   */
  readonly signals?: boolean | undefined;
}

/** The options of `app.start`. */
export interface AppStartOptions {
  /**
   * Resolves after its checks, even if another machine still has the backup's lease, and takes over as soon as that one stops. Until
   * then, calls wait within their timeouts. Default false.
   */
  readonly standby?: boolean | undefined;
}

export interface Definition {
  readonly options: AppOptions;
  /** A later evaluation has a higher number. */
  readonly number: number;
  /** Milliseconds since 1970, to compare with the times of source files. */
  readonly evaluatedMs: number;
}

export interface Place {
  /** The rc file's folder, or else the working directory. */
  readonly directory: string;
  /** As configured. It names the app. */
  readonly dataDir: string;
  /** Where the data is instead, after `isolateApps`. */
  readonly testDir: string | null;
}

/** The code that has asked for an observable. */
export interface Evaluation {
  readonly definition: Definition;
  /** The module whose top level has asked, if it is known. */
  readonly module: string | undefined;
  readonly calledMs: number;
}

/** An open `leader`, `members` with `as`, or `consume`. */
export interface Subscribed extends Evaluation {
  /** Its kind, and its path or group. */
  readonly name: string;
  readonly host: () => Promise<AppHost>;
  readonly replaced: AbortController;
  readonly isElection: boolean;
}

/** What all evaluations for one data directory share. */
export interface AppHost {
  readonly isRunning: boolean;
  /** The runtime whose start waits for a plugin's hook. */
  readonly runtimeInHook?: Runtime | undefined;
  /** On a thread of the app: whether the app takes no calls yet. */
  isParentStarting?(): Promise<boolean>;
  /** When a source file of the project was last written. Never rejects. */
  lastEditMs?(): Promise<number>;
  /** Starts if necessary. Resolves once this definition or a later one applies. */
  runtimeFor(definition: Definition): Promise<RemoteRuntime>;
  /** What `runtimeFor` would resolve with, if it has nothing to wait for. */
  runningFor?(definition: Definition): RemoteRuntime | undefined;
  /** Like `runtimeFor`, also after a stop. */
  start(definition: Definition, options?: AppStartOptions): Promise<unknown>;
  /** Does nothing for a definition that was refused. */
  stop(definition?: Definition): Promise<boolean>;
}

/** How `defineApp` differs on an app's own thread. */
export interface OwnThread {
  /** Replaces the options that the main thread keeps. */
  adopt(definition: Definition): Definition;
  hostOf(dataDir: string, definition: Definition): AppHost;
}

/** What `threadkeeper start` runs. */
export interface Command {
  readonly start: Start;
  readonly log: Log;
  /** Null if the process is stopped while it waits for its turn. */
  readonly opening: Promise<OpenedRuntime | null>;
  opened: OpenedRuntime | null;
}

interface Apps {
  evaluations: number;
  byDataDir: Map<string, AppHost>;
  /** Empty in production. */
  readonly subscribed: Set<Subscribed>;
  /** Set by `isolateApps`: where these apps keep their data instead. */
  testFolder?: string | undefined;
  /** Set on an app's own thread. */
  ownThread?: OwnThread;
  /** Set by `threadkeeper start`. It returns undefined for another app than the command's. */
  commandsApp?: (loaded: LoadedConfig, definition: Definition) => Promise<AppHost> | undefined;
}

const APPS = Symbol.for('threadkeeper.apps');

/** Global, because a development server may evaluate this library again too. */
export function apps(): Apps {
  const scope: typeof globalThis & { [APPS]?: Apps } = globalThis;
  scope[APPS] ??= { evaluations: 0, byDataDir: new Map(), subscribed: new Set() };
  return scope[APPS];
}

/** Threads that start later send the calls of this app to the socket in `joinedAt`. A command opens that socket only on request. */
export function tellThreads(dataDir: string, place: { readonly joinedAt: string; readonly isCommand?: true }): void {
  setEnvironmentData(`threadkeeper.app ${dataDir}`, { ...place, thread: threadId });
}

export function isOnDisk({ config: { ensemble } }: LoadedConfig): boolean {
  return !ensemble.inMemory && ensemble.connect === null;
}

export function wantsOwnThread(options: AppOptions): boolean {
  return Boolean(options.ownThread) && runsPipelines(options);
}

export function runsPipelines({ remote, pipelines }: AppOptions): boolean {
  return !remote?.url && pipelines !== false;
}

export function logOf({ options }: Definition): Log {
  return options.log ?? createLog('runtime');
}
