/**
 * What the runtime is doing with a user's code on this thread. That code may call its app, which must then behave differently: while
 * a handler thread imports it, and while a start waits for it.
 */

import { callSites } from './call-sites.ts';

interface PluginPhases {
  /** Set once a handler thread begins to import its handler. */
  handlerFile: 'importing' | 'imported' | null;
  /** The data directories whose start is in the hook `init` or `start`. */
  readonly starting: Set<string>;
}

const PHASES = Symbol.for('threadkeeper.phases');
const scope: typeof globalThis & { [PHASES]?: PluginPhases } = globalThis;
scope[PHASES] ??= { handlerFile: null, starting: new Set() };

/** Global, because the user's code may import another instance of this library. */
export const phases: PluginPhases = scope[PHASES];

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
