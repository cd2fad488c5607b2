/**
 * `mapAsync` with threads. Its function and the steps before it run on the partition's thread, and their results stay there. The app's
 * thread keeps the slots, timeouts and retries, so `concurrency` counts across all threads.
 *
 *     app      prepare ─▶          ┌▶ a slot ─▶ invoke ─▶          ┌▶ retry, or done ─▶
 *     worker             steps ─▶ call                  the function                   further steps ─▶ prepared
 */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { suspectOf } from '../../../core/events/operators/thread-suspects.ts';
import type { AttemptContext } from '../../../core/hooks/attempts.ts';
import {
  type CallingStep,
  type Prepared,
  type PrepareScope,
  RemoteCallError,
  type StepCalls,
} from '../../../core/hooks/step-calls.ts';
import { asError } from '../../../core/kit/errors.ts';
import type { SentCall } from './protocol.ts';
import { sendInput } from './sent-events.ts';
import type { Session } from './session.ts';
import type { Sessions } from './sessions.ts';

export interface RemotePrepared extends Prepared {
  readonly session: Session;
  readonly id: number;
}

interface OpenEvent {
  readonly session: Session;
  readonly scope: PrepareScope;
  /** How many of its calls have not ended. */
  calls: number;
  /** That of its first call that has failed for good. */
  error?: unknown;
}

export class RemoteCalls implements StepCalls {
  readonly steps: readonly CallingStep[];
  readonly remoteContexts: readonly AttemptContext[];
  readonly #sessions: () => Sessions;
  readonly #open = new Map<number, OpenEvent>();
  /** Those of them with a call that has not ended. */
  readonly #calling = new Set<OpenEvent>();
  #lastId = 0;

  constructor(steps: readonly CallingStep[], contexts: readonly AttemptContext[], sessions: () => Sessions) {
    this.remoteContexts = contexts;
    this.steps = steps;
    this.#sessions = sessions;
  }

  get inSteps(): number {
    return this.#open.size - this.#calling.size;
  }

  async prepare(_: CloudEvent, scope: PrepareScope): Promise<RemotePrepared> {
    const { delivery, nowMs } = scope;
    const [id, session] = [++this.#lastId, this.#sessions().of(delivery.partition)];
    const [suspects, suspect] = [this.#sessions().suspectsIn(delivery.partition), suspectOf(delivery)];
    // Its batch fails it before any step.
    if (suspects.verdicts.has(suspect)) return { session, id, bytes: 0 };
    const open: OpenEvent = { session, scope, calls: 0 };
    const send = async () =>
      await session.link.ask('prepare', id, sendInput(delivery), { nowMs, isSuspect: suspects.has(suspect) });
    this.#open.set(id, open);
    session.link.gathers = true;
    const { bytes = 0, hasFailed = false } = (await session.unlessLost(send())) ?? {};
    this.#open.delete(id);
    this.#calling.delete(open);
    return {
      session,
      id,
      bytes,
      release: () => session.link.tell('release', id),
      ...(hasFailed && { failure: { error: open.error } }),
    };
  }

  /** See `AppCalls`. */
  async call({ event, call, step, key, value }: SentCall): Promise<number> {
    const open = this.#open.get(event) as OpenEvent;
    let attempts = 0;
    open.calls += 1;
    this.#calling.add(open);
    try {
      return await open.scope.call({
        step: this.steps[step] as CallingStep,
        key,
        get value() {
          return JSON.parse(value);
        },
        invoke: ({ signal }, contexts) => invoke(open.session, { call, attempt: ++attempts, signal, contexts }),
      });
    } catch (error) {
      open.error ??= error;
      throw error;
    } finally {
      open.calls -= 1;
      if (open.calls === 0) this.#calling.delete(open);
    }
  }

  /** A thread has ended outside a batch, so any of its open calls may be the cause. */
  suspectLost(): void {
    for (const { session, scope } of this.#open.values())
      if (session.lost !== null) this.#sessions().suspectsIn(scope.delivery.partition).add(suspectOf(scope.delivery));
  }
}

interface RemoteAttempt {
  readonly call: number;
  readonly attempt: number;
  readonly signal: AbortSignal;
  readonly contexts: readonly unknown[] | undefined;
}

async function invoke({ link }: Session, { call, attempt, signal, contexts }: RemoteAttempt): Promise<number> {
  const onAbort = (): void => {
    const { name, message } = asError(signal.reason);
    link.tell('abort', call, attempt, { name, message });
  };
  signal.addEventListener('abort', onAbort, { once: true });
  const thrown = await link.ask('invoke', call, attempt, contexts);
  if (thrown !== null) throw new RemoteCallError(thrown);
  return attempt;
}
