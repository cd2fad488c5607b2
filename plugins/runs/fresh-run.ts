/**
 * The caller's side of `get` (E400). A read can preview a start or a cancel, but only `run` knows what a sent event does. So `get` gives
 * the worker a moment to handle the events that were stored before the call.
 */

import { within } from './await-result.ts';
import type { RunQueries } from './queue.ts';
import type { WorkflowRun } from './run-state.ts';

/** The worker gives up first, so that its last read reaches the caller. */
const WAIT_MS = { worker: 900, caller: 1000 };

export async function freshRun(queries: RunQueries, key: string): Promise<WorkflowRun | undefined> {
  const { run, unhandled } = await queries.runBeforeEvents(key);
  if (unhandled === undefined) return run;
  const wait = (signal?: AbortSignal) => queries.runAfter(key, unhandled, { waitMs: WAIT_MS.worker, signal });
  // If the worker stops or hangs meanwhile, its first response is still true.
  const later = await within(WAIT_MS.caller, undefined, wait).catch(() => undefined);
  return later === undefined ? run : later.run;
}
