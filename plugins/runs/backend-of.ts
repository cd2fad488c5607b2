/** Makes the one backend for handles, the web page, the commands and `retryRun`. A call goes to a worker, or else to the stored topics. */

import { hasCode } from '../../core/hooks/index.ts';
import { completeCalls, withGuessedCode } from '../compat/runs/complete-calls.ts';
import type { ListOptions } from './arguments.ts';
import type { RunsBackend } from './backend.ts';
import { liveRuns } from './live-runs.ts';
import type { Names, Queue, RunsRuntime } from './queue.ts';
import { storedRuns } from './stored-runs.ts';

export function queueOf(runtime: RunsRuntime, names: Names, kind?: Partial<Pick<Queue, 'isJob' | 'settings'>>): Queue {
  return { ...names, runtime, calls: completeCalls(runtime, names), isJob: kind?.isJob, settings: kind?.settings };
}

export function backendOf(queue: Queue): RunsBackend {
  const live = liveRuns(queue);

  function storedAfter(thrown: unknown, name: keyof RunsBackend): RunsBackend {
    const error = withGuessedCode(thrown, queue.runtime, name);
    if (!hasCode(error, 'UNKNOWN_PIPELINE') && !hasCode(error, 'UNKNOWN_TOPIC')) throw error;
    return storedRuns(queue, error, both.start);
  }

  function call(name: keyof RunsBackend, ...args: unknown[]): unknown {
    const askStored = (error: unknown) => Reflect.apply(storedAfter(error, name)[name], undefined, args);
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
      yield* storedAfter(error, 'list').list({ ...which, after });
    }
  }

  const names = Object.keys(live) as (keyof RunsBackend)[];
  const both = { ...live, ...Object.fromEntries(names.map((name) => [name, call.bind(undefined, name)])), list };
  return both;
}
