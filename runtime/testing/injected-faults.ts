/**
 * Faults that a test injects into a pipeline a given number of times: a handler that throws or hangs, or a transaction
 * whose request or reply is lost. `hits` counts how often a fault fired, so a test can check that it really did.
 */

import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import type { ZnodeOp } from '../../core/events/results/znode-op.ts';
import type { TaskHandler } from '../../core/hooks/steps.ts';
import type { CommitFault } from './map-znodes.ts';
import type { RunningCalls } from './running-calls.ts';

/** The maximum number of pending faults. */
export const FAULTS_MAX = 1000;

/** The pipeline's handler throws or hangs. */
export interface HandlerFault {
  readonly at: 'handler';
  /** How many times the fault fires. Default 1. */
  readonly times?: number;
  /** The error to throw, or `hang` to block until `timeoutMs`. Default: a retryable error. */
  readonly with?: Error | 'hang';
  /** Selects the events that fail. A batch fails if any of its events matches. Default: all. */
  readonly when?: (event: CloudEvent) => boolean;
}

/** Drops a transaction's request (nothing is applied) or its reply (everything is applied). */
export interface LostTransaction {
  /**
   * Which transaction fails.
   * - `commit`: a handler's effects and offsets.
   * - `publish`: events published to a `log` topic by your program, or by a generator without a checkpoint.
   * - `checkpoint`: a generator's events and checkpoint.
   */
  readonly at: 'commit' | 'publish' | 'checkpoint';
  readonly lost: 'request' | 'reply';
  /** How many times the fault fires. Default 1. */
  readonly times?: number;
}

/** A fault that `fail` injects into a test topology. */
export type TopologyFault = HandlerFault | LostTransaction;

/** The state of an injected fault. */
export interface InjectedFault {
  /** How many times it has fired. */
  readonly hits: number;
  /** How many more times it will fire. */
  readonly left: number;
  /** Cancels the fault. Idempotent. */
  cancel(): void;
}

interface Target {
  readonly storedName: string;
  readonly pipeline: string;
  readonly topic: string;
}

interface ArmedFault extends Target {
  readonly fault: TopologyFault;
  hits: number;
  left: number;
}

export class InjectedFaults {
  readonly #pending = new Set<ArmedFault>();

  /** @throws RangeError if `times` is not a positive integer, or there are more than `FAULTS_MAX` faults */
  add(target: Target, fault: TopologyFault): InjectedFault {
    const { times = 1 } = fault;
    if (!Number.isSafeInteger(times) || times < 1)
      throw new RangeError(`expected a fault to occur 1 or more times, found ${times}`);
    if (this.#pending.size >= FAULTS_MAX) throw new RangeError(`${FAULTS_MAX} faults are already pending: cancel some`);
    const pending: ArmedFault = { ...target, fault, hits: 0, left: times };
    this.#pending.add(pending);
    return {
      get hits() {
        return pending.hits;
      },
      get left() {
        return pending.left;
      },
      cancel: () => {
        pending.left = 0;
        this.#pending.delete(pending);
      },
    };
  }

  /** Wraps the pipeline's handler, so that its faults occur before each call. */
  handlerOf(pipeline: string, inner: TaskHandler, calls: RunningCalls): TaskHandler {
    const { handle, handleBatch, onTimer, runTask, onTask, onFailure, close } = inner;
    const owner = `pipeline ${pipeline}`;
    const failIfDue = (events: readonly CloudEvent[], signal?: AbortSignal): Promise<void> =>
      this.#failHandler(pipeline, events, signal);
    return {
      ...(handle && {
        handle: async (event, delivery) => {
          await failIfDue([event], delivery.signal);
          return await calls.track(owner, delivery.signal, () => handle.call(inner, event, delivery));
        },
      }),
      ...(handleBatch && {
        handleBatch: async (events, deliveries) => {
          await failIfDue(events, deliveries[0]?.signal);
          return await calls.track(owner, deliveries[0]?.signal, () => handleBatch.call(inner, events, deliveries));
        },
      }),
      ...(onTimer && {
        onTimer: async (timer, handling) => {
          await failIfDue([handling.event], handling.signal);
          return await calls.track(owner, handling.signal, () => onTimer.call(inner, timer, handling));
        },
      }),
      ...(runTask && {
        runTask: (task, context) => calls.track(owner, context.signal, () => runTask.call(inner, task, context)),
      }),
      ...(onTask && {
        onTask: async (outcome, handling) => {
          await failIfDue([handling.event], handling.signal);
          return await calls.track(owner, handling.signal, () => onTask.call(inner, outcome, handling));
        },
      }),
      ...(onFailure && {
        onFailure: (failed, handling) =>
          calls.track(owner, handling.signal, () => onFailure.call(inner, failed, handling)),
      }),
      ...(close && { close: () => close.call(inner) }),
    };
  }

  /** Returns the fault to apply to a transaction. */
  ofCommit(ops: readonly ZnodeOp[]): CommitFault {
    for (const pending of this.#pending) {
      const { fault } = pending;
      if (fault.at === 'handler' || !isOf(pending, fault.at, ops)) continue;
      this.#hit(pending);
      return fault.lost === 'request' ? 'request lost' : 'reply lost';
    }
    return 'none';
  }

  async #failHandler(pipeline: string, events: readonly CloudEvent[], signal?: AbortSignal): Promise<void> {
    for (const pending of this.#pending) {
      const { fault } = pending;
      if (pending.pipeline !== pipeline || fault.at !== 'handler') continue;
      const { when = () => true, with: how = new Error(`injected fault in the handler of ${pipeline}`) } = fault;
      if (!events.some(when)) continue;
      this.#hit(pending);
      if (how !== 'hang') throw how;
      await new Promise<never>((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
    }
  }

  #hit(pending: ArmedFault): void {
    pending.hits += 1;
    pending.left -= 1;
    if (pending.left === 0) this.#pending.delete(pending);
  }
}

/** Recognises a transaction by its znodes: each writer of a pipeline has its own marker, and a topic has its high watermarks. */
function isOf({ storedName, topic }: Target, at: LostTransaction['at'], ops: readonly ZnodeOp[]): boolean {
  const marker = `/threadkeeper/pipelines/${storedName}`;
  if (at === 'checkpoint') return ops.some(({ path }) => path === `${marker}/generator`);
  // The first writer below a marker creates it as a parent.
  if (at === 'commit')
    return ops.some(({ path }) => path === marker) && !ops.some(({ path }) => path.startsWith(`${marker}/`));
  const isMarked = ops.some(({ path }) => path.startsWith('/threadkeeper/pipelines/'));
  return !isMarked && ops.some(({ path }) => path.startsWith(`/model/topics/${topic}/`));
}
