/** Makes the one backend for handles, the web page, the commands and `retryRun`. A call goes to a worker, or else to the stored topics. */

import { hasCode } from '../../core/hooks/index.ts';
import type { ListOptions } from './arguments.ts';
import type { RunsBackend } from './backend.ts';
import { type BulkCalls, bulkCallsOf, liveRuns } from './live-runs.ts';
import type { Names, Queue, QueueRuntime, RunsRuntime } from './queue.ts';
import { storedRuns } from './stored-runs.ts';

export function queueOf(runtime: RunsRuntime, names: Names, kind?: Partial<Pick<Queue, 'isJob' | 'settings'>>): Queue {
  // The public types of our runtimes hide the other calls.
  return { ...names, runtime: runtime as QueueRuntime, isJob: kind?.isJob, settings: kind?.settings };
}

/** @throws TypeError for an object that only looks like one of our runtimes */
export function checkRuntime(call: string, runtime: RunsRuntime): void {
  if (typeof (runtime as Partial<QueueRuntime> | undefined)?.peek !== 'function')
    throw new TypeError(`${call} needs an app, a runtime or a test topology: replace a fake runtime with testTopology`);
}

export function backendOf(queue: Queue, bulk: BulkCalls = bulkCallsOf(queue)): RunsBackend {
  const live = liveRuns(queue, bulk);

  function storedAfter(error: unknown): RunsBackend {
    if (!hasCode(error, 'UNKNOWN_PIPELINE') && !hasCode(error, 'UNKNOWN_TOPIC')) throw error;
    return storedRuns(queue, error, both.start);
  }

  function call(name: keyof RunsBackend, ...args: unknown[]): unknown {
    const askStored = (error: unknown) => Reflect.apply(storedAfter(error)[name], undefined, args);
    try {
      const response = Reflect.apply(live[name], undefined, args);
      return response instanceof Promise ? response.catch(askStored) : response;
    } catch (error) {
      return askStored(error);
    }
  }

  /** The worker may leave in the middle of a list. */
  async function* list(which: ListOptions) {
    let { after } = which;
    try {
      for await (const one of live.list(which)) {
        after = one.key;
        yield one;
      }
    } catch (error) {
      yield* storedAfter(error).list({ ...which, after });
    }
  }

  const names = Object.keys(live) as (keyof RunsBackend)[];
  const both = { ...live, ...Object.fromEntries(names.map((name) => [name, call.bind(undefined, name)])), list };
  return both;
}
