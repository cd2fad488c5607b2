/**
 * What the runtime is doing with a user's code on this thread. That code may call its app, which must then behave differently: while
 * a handler thread or a command imports it, and while a start waits for it.
 */

import { callSites, callSitesOf, evaluatingModule, fileOf } from './call-sites.ts';
import { backgroundTimer } from './log-throttle.ts';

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
  /** Where apps were made. A reload of the rc file does not evaluate those modules again. */
  appCalls?: { readonly trace: Error; sites?: readonly NodeJS.CallSite[] }[];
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

/** Each keeps its frames in memory. Later calls come from hot reloads of the same modules. */
const APP_CALLS_MAX = 32;

/** `defineApp` calls it. The stack is read only if a reload needs it. */
export function noteAppCall(): void {
  phases.appCalls ??= [];
  if (phases.appCalls.length < APP_CALLS_MAX) phases.appCalls.push({ trace: new Error() });
}

/** Whether the file has called `defineApp`, or its top level has led to such a call. */
export function hasMadeApp(path: string): boolean {
  return (phases.appCalls ?? []).some((call) => {
    call.sites ??= callSitesOf(call.trace);
    // The first frames are `noteAppCall` and `defineApp`.
    return fileOf(call.sites[2]) === path || evaluatingModule(call.sites) === path;
  });
}

/** For `start`. An app asks the inspector instead of starting. */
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

const REPORT_SECONDS = 10;

/**
 * Lets the log name the code that a start waits for. It sets no limit, because a slow start may still succeed.
 * Settles like `work`, and calls `report` every ten seconds until then. An abandoned start does not keep the process alive.
 */
export async function reportingWait<Result>(
  work: Result | Promise<Result>,
  report: (seconds: number) => void,
  startTimer = backgroundTimer,
): Promise<Result> {
  let seconds = 0;
  const onTime = (): void => {
    seconds += REPORT_SECONDS;
    cancel = startTimer(REPORT_SECONDS * 1000, onTime);
    report(seconds);
  };
  let cancel = startTimer(REPORT_SECONDS * 1000, onTime);
  try {
    return await work;
  } finally {
    cancel();
  }
}

export function reportingImport<Result>(
  module: string,
  loading: Promise<Result>,
  warn: (text: string) => void,
): Promise<Result> {
  return reportingWait(loading, (seconds) =>
    warn(
      `still waiting for module ${module} to load after ${seconds} s: look for a top-level await in it or in its imports`,
    ),
  );
}
