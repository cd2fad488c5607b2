/** Reads V8's stack frames, without source maps: which module is being evaluated, and which functions await this code. */

import { fileURLToPath } from 'node:url';

/** The frames of the caller. After an `await`, they include the async functions that await it. */
export function callSites(): readonly NodeJS.CallSite[] {
  const limit = Error.stackTraceLimit;
  // `Reflect.set` does not throw if the host has frozen `Error`.
  Reflect.set(Error, 'stackTraceLimit', Number.POSITIVE_INFINITY);
  const error = new Error();
  Reflect.set(Error, 'stackTraceLimit', limit);
  return callSitesOf(error);
}

/** Empty if the error's `stack` has been read before, because V8 formats it only once. */
export function callSitesOf(error: Error): readonly NodeJS.CallSite[] {
  const prepare = Error.prepareStackTrace;
  let found: readonly NodeJS.CallSite[] = [];
  Reflect.set(Error, 'prepareStackTrace', (_: Error, sites: NodeJS.CallSite[]) => {
    found = sites;
    return [error, ...sites].join('\n    at ');
  });
  void error.stack;
  Reflect.set(Error, 'prepareStackTrace', prepare);
  return found;
}

/** The path of the innermost module whose top level is among the frames. In a bundle, it is the bundle's path. */
export function evaluatingModule(sites: readonly NodeJS.CallSite[]): string | undefined {
  // Turbopack turns each module into a function, and calls them all from one place.
  const found = sites.find((site, at) => isTopLevel(site) || sites[at + 1]?.getFunctionName() === 'instantiateModule');
  return fileOf(found);
}

export function fileOf(site: NodeJS.CallSite | undefined): string | undefined {
  const name = site?.getScriptNameOrSourceURL() ?? undefined;
  return name?.startsWith('file:///') ? fileURLToPath(name) : name;
}

/** A module is an unnamed function that begins with its file. Vite compiles it with `new AsyncFunction`, which adds a parenthesis. */
function isTopLevel(site: NodeJS.CallSite): boolean {
  if (site.getEnclosingLineNumber() !== 1 || site.getFileName()?.startsWith('node:')) return false;
  const column = site.getEnclosingColumnNumber();
  return site.isEval() ? column === 2 : column === 1 && site.getFunctionName() === null;
}
