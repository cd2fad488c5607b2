/**
 * What the runtime is doing with a user's code on this thread. That code may call its app, which must then behave differently: while
 * a handler thread or a command imports it, and while a start waits for it.
 */

import { callSites, evaluatingModule, fileOf } from './call-sites.ts';

export type GetZnode = (znode: string | { readonly path: string }) => Promise<unknown>;

/** How the app's previous thread has ended. */
export interface ThreadDeath {
  readonly cause: string;
  readonly agoMs: number;
}

/** Stands in for every app of a module that a command imports only for its definitions. `options` are those of `defineApp`. */
interface Inspector {
  onApp(options: object): void;
  /** @param read  set if the call only reads a znode */
  onCall<Result>(options: object, read?: (get: GetZnode) => Promise<Result>): Promise<Result>;
}

interface PluginPhases {
  /** Set by `events runs check`. Nothing may start then. */
  inspector?: Inspector;
  /** Set once a handler thread begins to import its handler, or the app's own thread its module. */
  handlerFile: 'importing' | 'imported' | null;
  /** On a handler thread: the `get` of its handler's context, which works during the start. */
  handlerGet?: GetZnode;
  /** Whether this is the thread of an app with `ownThread`. */
  isOwnThread?: boolean;
  /** Set on such a thread if an earlier one has died. */
  lastDeath?: () => ThreadDeath;
  /** The paths of the modules that have made an app. A reload of the rc file does not evaluate them again. */
  appModules?: Set<string>;
  /** The data directories whose start is in the hook `init` or `start`. */
  readonly starting: Set<string>;
}

const PHASES = Symbol.for('threadkeeper.phases');
const scope: typeof globalThis & { [PHASES]?: PluginPhases } = globalThis;
scope[PHASES] ??= { handlerFile: null, starting: new Set() };

/** Global, because the user's code may import another instance of this library. */
export const phases: PluginPhases = scope[PHASES];

/** Whether a start or a command may be waiting for the code that runs now. */
export function mayHoldUpStart(): boolean {
  return phases.starting.size > 0 || phases.handlerFile === 'importing' || phases.inspector !== undefined;
}

/** Notes the file that calls `defineApp`, and the module whose top level has led to that call. */
export function noteAppModules(): void {
  const sites = callSites();
  // The first frames are `callSites`, this function and `defineApp`.
  const paths = [fileOf(sites[3]), evaluatingModule(sites)];
  phases.appModules ??= new Set();
  for (const path of paths) if (path !== undefined) phases.appModules.add(path);
}

/** For `start` and `joinRuntime`. An app asks the inspector instead of starting. */
export function refuseStartDuringCheck(): void {
  if (phases.inspector !== undefined)
    throw new Error('no runtime may start during a check: name a module that only exports your workflows');
}

export async function importingHandler<Exported>(load: () => Promise<Exported>): Promise<Exported> {
  phases.handlerFile = 'importing';
  try {
    return await load();
  } finally {
    phases.handlerFile = 'imported';
  }
}

export async function inStartHooks(dataDir: string, run: () => Promise<void>): Promise<void> {
  phases.starting.add(dataDir);
  try {
    await run();
  } finally {
    phases.starting.delete(dataDir);
  }
}

/** Puts its own name into the async stack trace of whatever the hook awaits. */
export async function awaitPluginHook<Result>(work: Promise<Result>): Promise<Result> {
  return await work;
}

/** Whether a plugin's hook awaits the caller. V8 cannot follow a callback, or a promise with two listeners: it is false then. */
export async function isAwaitedByHook(): Promise<boolean> {
  // An async function that returns a promise needs one more microtask to listen to it.
  await Promise.resolve().then();
  return callSites().some((site) => site.getFunctionName() === awaitPluginHook.name);
}

/** The module whose top level awaits the caller, within the limits of `isAwaitedByHook`. */
export async function awaitingModule(): Promise<string | undefined> {
  await Promise.resolve().then();
  return evaluatingModule(callSites());
}
