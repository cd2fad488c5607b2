/**
 * Gives any runtime all the calls that runs need, with today's responses.
 *
 * A hand-written runtime may lack a call. So may an older worker during a deploy: a call that it would misread has an operation of its
 * own, which it refuses as unknown. Each call tries the worker anew, because a newer one may have taken over.
 */

import { isError } from '../../../core/hooks/index.ts';
import { withCode } from '../../../core/kit/errors.ts';
import { propertiesOf } from '../../runs/errors.ts';
import type { InternalCalls, Names, RunsRuntime } from '../../runs/queue.ts';
import { newId } from '../../runs/repeatable.ts';
import { type AnyRuntime, BasicRuns, isUnknownCall } from './basic-runs.ts';
import { commandEach } from './command-each.ts';

export function completeCalls(runtime: AnyRuntime, names: Names): InternalCalls {
  const basic = new BasicRuns(runtime, names);
  // Without `peek`, a method with one of these names is the user's own.
  const ours = runtime.peek === undefined ? undefined : runtime;
  return {
    peek: (pipeline, key, query) => orElse(ours?.peek?.(pipeline, key, query), () => basic.get(key)),
    peekUntil: (pipeline, key, query, wait) =>
      orElse(ours?.peekUntil?.(pipeline, key, query, wait), () => basic.waitFor(key, query, wait)),
    peek$: (pipeline, key, query) => basic.follow(key, ours?.peek$?.(pipeline, key, query)),
    peekChanges$(pipeline, query) {
      if (ours?.peekChanges$ === undefined) throw new TypeError('changes$ needs a runtime with peekChanges$');
      return ours.peekChanges$(pipeline, query);
    },
    peekRuns(request) {
      if (request.reverse) return fromNewWorker('list({ reverse: true })', runtime.peekRuns?.(request));
      return orElse(runtime.peekRuns?.(request), () => ({ entries: basic.list('run', request), next: null }));
    },
    findKeys: () => Promise.reject(new RangeError('only the process of a worker can search its runs')),
    peekRunCounts: (...args) => orElse(runtime.peekRunCounts?.(...args), () => basic.countByPhase()),
    commandRun: (...args) => fromNewWorker('a command for one run', runtime.commandRun?.(...args)),
    decide: async (pipeline, decision) => ({
      count: await orElse(runtime.commandRuns?.(pipeline, decision), () => commandEach(basic, decision)),
    }),
    removeRuns: (pipeline, which) => fromNewWorker('remove', runtime.removeRuns?.(pipeline, which)),
    peekAbsent: (request) => orElse(runtime.peekAbsent?.(request), () => null),
    peekAbsentKey: (request) => orElse(runtime.peekAbsentKey?.(request), () => null),
    pauseAbsent: (request) => orElse(runtime.pauseAbsent?.(request), () => null),
    raiseFormat: (request) => fromNewWorker(request.feature, runtime.raiseFormat?.(request)),
    deadLetters: (pipeline) => ours?.deadLetters?.(pipeline) ?? [],
    status: () => ours?.status?.(),
    withoutStart: (read) => runtime.withoutStart?.(read) ?? read(runtime),
    keepsInstances: (topic) => runtime.keepsInstances?.(topic) === true,
    newEventId: () => runtime.newEventId?.() ?? newId(),
    hasVirtualClock: () => runtime.hasVirtualClock?.() === true,
    watchResult: (run, result) => runtime.watchResult?.(run, result),
  };
}

/** `retryRun` takes a runtime that has only `stateOf` and `setState`. This gives it the command, which then travels as a timer. */
export function withRetryCommand(
  runtime: Pick<AnyRuntime, 'commandRun'> & { setState(pipeline: string, key: string, change: object): unknown },
  { workflow, status }: Readonly<Record<string, unknown>>,
): RunsRuntime {
  const commandRun = (pipeline: string, key: string) =>
    orElse(runtime.commandRun?.(pipeline, key, 'retry'), async () => {
      const labels = status === 'running' ? {} : { labels: { workflow, status: 'running' } };
      await runtime.setState(pipeline, key, { timers: { retry: { afterMs: 0 } }, ...labels });
      return true;
    });
  return { commandRun } as Partial<AnyRuntime> as AnyRuntime;
}

const UNKNOWN_TOPIC = /^there is no topic |^no pipeline has the topic |^topic \S+ (is being deleted|has moved to)/;
const NO_RUNS = /^there is no pipeline |^no pipeline handles |^pipeline \S+ (has no (state|view)|does not handle)/;

/** A hand-written runtime words its errors as it likes, and only their class was ever asked of it. */
const MEANING_OF_RANGE_ERROR: Partial<Record<string, 'UNKNOWN_TOPIC' | 'NO_RUNS'>> = {
  start: 'UNKNOWN_TOPIC',
  send: 'UNKNOWN_TOPIC',
  cancel: 'UNKNOWN_TOPIC',
  awaitCancel: 'NO_RUNS',
};

/** Processes up to release 0.1.0 send no internal codes, and a hand-written runtime may lose them on its way. */
export function withGuessedCode(error: unknown, runtime: AnyRuntime, call: string): unknown {
  if (!isError(error) || error.name !== 'RangeError' || propertiesOf(error).code !== undefined) return error;
  if (UNKNOWN_TOPIC.test(error.message)) return withCode('UNKNOWN_TOPIC', error);
  if (NO_RUNS.test(error.message)) return withCode('NO_RUNS', error);
  return runtime.peek === undefined ? withCode(MEANING_OF_RANGE_ERROR[call], error) : error;
}

/** @param call  undefined if the runtime lacks the method */
async function orElse<Value>(call: Promise<Value> | undefined, standIn: () => Value | Promise<Value>): Promise<Value> {
  try {
    if (call !== undefined) return await call;
  } catch (error) {
    if (!isUnknownCall(error)) throw error;
  }
  return await standIn();
}

/** Awaits a call that nothing older can stand in for. @param feature  as the user has written it */
function fromNewWorker<Value>(feature: string, call: Promise<Value> | undefined): Promise<Value> {
  const message = call
    ? `the worker's release of Threadkeeper does not know ${feature}: upgrade the worker first`
    : `${feature} needs an app or a runtime of this release of Threadkeeper`;
  return orElse(call, () => Promise.reject(Object.assign(new RangeError(message), { code: 'WORKER_TOO_OLD' })));
}
