/** The backend that asks a live worker. There, reader.ts responds to the queries. */

import type { Observable } from 'rxjs';
import type { Decided } from '../../core/events/entries/run-kind.ts';
import type { KeyPage, RunPageRequest } from '../../core/events/entries/run-listing.ts';
import type { ListOptions } from './arguments.ts';
import { within } from './await-result.ts';
import type { RunsBackend } from './backend.ts';
import { COMMANDS } from './commands.ts';
import { countWork } from './counts.ts';
import { cancelEventOf, type Decision, eventOf, type KeyAndRun, type Queue, storedKey, type Waited } from './queue.ts';
import type { AwaitedOutcome, RunBeforeEvents } from './reader.ts';
import { newId } from './repeatable.ts';
import type { RunChange, WorkflowRun } from './run-state.ts';
import { endedStatusesOf } from './selected.ts';
import { storeInOrder } from './send-with-start.ts';

/** How long `get` waits. The worker gives up first, so that its last read reaches the caller. */
const WAIT_MS = { worker: 900, caller: 1000 };
/** Most callers take only the first few runs, so pages grow with what a caller has taken. */
const PAGE = { first: 24, max: 256 } as const;

/** The calls for many runs at once. The web page and the commands have their own, because they run in the worker's process. */
export interface BulkCalls {
  findKeys(request: RunPageRequest): Promise<KeyPage>;
  decide(decision: Decision): Promise<Decided>;
  remove(which: object): Promise<number>;
}

export function bulkCallsOf({ runtime, pipeline }: Queue): BulkCalls {
  return {
    findKeys: () => Promise.reject(new RangeError('only the process of a worker can search its runs')),
    decide: async (decision) => ({ count: await runtime.commandRuns(pipeline, decision) }),
    remove: (which) => runtime.removeRuns(pipeline, which),
  };
}

export function liveRuns(queue: Queue, bulk: BulkCalls): RunsBackend {
  const { runtime, pipeline, topic } = queue;
  return {
    start: (to, { event }) => Promise.resolve(runtime.publish(to, event)),
    send: async (to, { event }) => await runtime.publish(to, event),
    get: async (key) => (await freshRun(queue, storedKey(key))) as WorkflowRun | undefined,
    result: async (key, { wanted, looks: _, ...wait }) =>
      (await runtime.peekUntil(pipeline, storedKey(key), { type: 'result', wanted }, wait)) as Waited<AwaitedOutcome>,
    get$: (key) => runtime.peek$(pipeline, storedKey(key), { type: 'run' }) as Observable<WorkflowRun | undefined>,
    changes$: () => runtime.peekChanges$(pipeline, { type: 'changes' }) as Observable<RunChange>,
    stream: (key, options) => runtime.stream(pipeline, key, options),
    streamResponse: (key, request, options) => runtime.streamResponse(pipeline, key, request, options),
    list: (which) => listRuns(queue, which),
    keys: bulk.findKeys,
    async counts(by) {
      const work = await countWork(runtime, pipeline, queue.isJob);
      if (by === undefined) return work;
      // Each job is one piece of work. Unlike the index, the work includes the starts that are not handled yet.
      return { ...work, suspended: 0, ...(queue.isJob ? {} : await runtime.peekRunCounts(pipeline)) };
    },
    countKeys: (which) =>
      which.by === 'phase' ? runtime.peekRunCounts(pipeline, which.prefix) : runtime.countStates(pipeline, which),
    cancel: (key, data) =>
      storeInOrder({ runtime, key }, cancelEventOf(pipeline, key, data), (event) => runtime.publish(topic, event)),
    awaitCancel: (key, wait) => runtime.peekUntil(pipeline, storedKey(key), { type: 'cancel' }, wait),
    retry: async (key, data) => Boolean(await runtime.request(topic, eventOf(key, COMMANDS.retry, data), { pipeline })),
    command: (key, command, conditions) => runtime.commandRun(pipeline, key, command, conditions),
    // The worker stores each of these as one decision (E470).
    cancelAll: (selection) => bulk.decide({ ...selection, command: 'cancel', id: newId() }),
    retryAll: (selection) => bulk.decide({ ...selection, command: 'retry', id: newId() }),
    remove(which) {
      if (typeof which === 'string') return bulk.remove({ key: storedKey(which) });
      if ('keys' in which) return bulk.remove(which);
      return bulk.remove({ prefix: which.prefix ?? '', statuses: endedStatusesOf(which) });
    },
    pause: async () => await runtime.pause(pipeline, { only: 'tasks' }),
    resume: async () => await runtime.resume(pipeline),
    async isPaused() {
      const { state, tasks } = await runtime.statusOf(pipeline);
      return state === 'paused' || tasks?.isPaused === true;
    },
    check: (read) => runtime.withoutStart?.(read) ?? read(runtime),
  };
}

/**
 * A read can preview a start or a cancel, but only `run` knows what a sent event does. So this gives the worker a moment to handle the
 * events that were stored before the call (E400).
 */
async function freshRun({ runtime, pipeline }: Queue, key: string): Promise<unknown> {
  // A test topology's `send` has already handled all that it can, and a wait would move its clock.
  if (runtime.hasVirtualClock?.()) return await runtime.peek(pipeline, key, { type: 'run' });
  const found = await runtime.peek(pipeline, key, { type: 'run', namesUnhandled: true });
  const { run, unhandled }: RunBeforeEvents = found ?? {};
  if (unhandled === undefined) return found;
  const wait = (signal?: AbortSignal) =>
    runtime.peekUntil(pipeline, key, { type: 'run', after: unhandled }, { waitMs: WAIT_MS.worker, signal });
  // If the worker stops or hangs meanwhile, its first response is still true.
  const later = await within(WAIT_MS.caller, undefined, wait).catch(() => undefined);
  return later === undefined ? run : later.value;
}

/** The worker finds the runs in its indexes (E403). */
async function* listRuns({ runtime, pipeline }: Queue, which: ListOptions): AsyncIterable<KeyAndRun> {
  const { prefix = '', status, phase, reverse } = which;
  let after: string | null | undefined = which.after || undefined;
  for (let taken = 0; after !== null;) {
    const limit = Math.min(Math.max(PAGE.first, taken), PAGE.max);
    const { entries, next } = await runtime.peekRuns({ pipeline, prefix, after, status, phase, reverse, limit });
    yield* entries;
    taken += limit;
    after = next;
  }
}
