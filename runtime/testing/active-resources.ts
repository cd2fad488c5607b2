/**
 * What is under way on this thread, by the names of Node.js. `process.getActiveResourcesInfo` leaves out the jobs that
 * read or write a whole file, so a hook counts those.
 */

import { createHook } from 'node:async_hooks';

const fileJobs = new Set<number>();

const callbacks = {
  trackPromises: false,
  init(id: number, type: string, _trigger: number, resource: object): void {
    if (type === 'FSREQCALLBACK' && resource.constructor.name.endsWith('Job')) fileJobs.add(id);
  },
  after: (id: number): void => void fileJobs.delete(id),
};
const hook = createHook(callbacks);

/** Call it before a job begins. */
export function countFileJobs(): void {
  hook.enable();
}

export function activeResources(): readonly string[] {
  return [...process.getActiveResourcesInfo(), ...Array.from(fileJobs, () => 'FSReqCallback')];
}
