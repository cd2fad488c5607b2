/**
 * The worker's side of `mapAsync`. See remote-calls.ts.
 *
 * Many calls are open at once, so shared memory cannot simply name the current one. For suspects, an async hook does that whenever one
 * continues. Such a hook slows every promise, so it is on only while a suspect is open.
 */

import { AsyncLocalStorage, createHook } from 'node:async_hooks';
import { suspectOf } from '../../../core/events/operators/thread-suspects.ts';
import { failureOf } from '../../../core/events/results/failure.ts';
import { plainErrorOf } from '../../../core/events/results/task-changes.ts';
import type { Prepared, RemoteThrow, StepCalls, ValueCall } from '../../../core/hooks/step-calls.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { EnterContexts } from '../../events/shared/attempt.ts';
import { inEmptyContext } from '../../kit/empty-context.ts';
import type { Running } from '../threads/activity.ts';
import type { AheadCalls } from '../threads/protocol.ts';
import { receiveInput, type SentInput } from '../threads/sent-events.ts';
import type { Place } from './surroundings.ts';

interface OpenCall {
  readonly request: ValueCall<unknown>;
  /** Null unless its event is a suspect. */
  readonly running: Running | null;
  /** One that has timed out may still end after the next. */
  readonly attempts: Map<number, { readonly abort: AbortController; result?: unknown }>;
}

export class OwnCalls implements AheadCalls {
  /** By the number of their event. */
  readonly prepared = new Map<number, Prepared>();
  readonly #steps: StepCalls | undefined;
  readonly #place: Place;
  readonly #enterContexts: EnterContexts;
  readonly #calls = new Map<number, OpenCall>();
  readonly #suspects = new Set<Running>();
  readonly #current = new AsyncLocalStorage<Running>();
  readonly #hook = createHook({ before: () => this.#enter(), after: () => this.#leave() });
  #lastId = 0;

  constructor(steps: StepCalls | undefined, place: Place, enter: EnterContexts | null) {
    this.#enterContexts = enter ?? ((_, call) => call());
    this.#steps = steps;
    this.#place = place;
    place.link.gathers = steps !== undefined;
  }

  async prepare(
    id: number,
    input: SentInput,
    { nowMs, isSuspect }: Parameters<AheadCalls['prepare']>[2],
  ): ReturnType<AheadCalls['prepare']> {
    const delivery = receiveInput(input);
    const { event, topic, partition } = delivery;
    const running = isSuspect ? { session: this.#place.session, partition, suspect: suspectOf(delivery) } : null;
    const call = <Result>(request: ValueCall<Result>) =>
      this.#call(id, { request, running, attempts: new Map() }) as Promise<Result>;
    if (running !== null && this.#suspects.add(running).size === 1) this.#hook.enable();
    const prepared = await this.#as(running, () =>
      (this.#steps as StepCalls).prepare(event, { topic, delivery, nowMs, call }),
    );
    if (running !== null && this.#suspects.delete(running) && this.#suspects.size === 0) {
      this.#hook.disable();
      this.#current.disable();
    }
    this.prepared.set(id, prepared);
    return { bytes: prepared.bytes, hasFailed: prepared.failure !== undefined };
  }

  async invoke(call: number, attempt: number, contexts: readonly unknown[] = []): Promise<RemoteThrow | null> {
    try {
      const { request, running, attempts } = this.#calls.get(call) as OpenCall;
      const abort = new AbortController();
      attempts.set(attempt, { abort });
      const invoke = () => this.#enterContexts(contexts, () => request.invoke(abort));
      attempts.set(attempt, { abort, result: await inEmptyContext(() => this.#as(running, invoke)) });
      return null;
    } catch (error) {
      this.#calls.get(call)?.attempts.delete(attempt);
      return { failure: failureOf(error), plain: plainErrorOf(error) };
    }
  }

  abort(call: number, attempt: number, { name, message }: Parameters<AheadCalls['abort']>[2]): void {
    this.#calls
      .get(call)
      ?.attempts.get(attempt)
      ?.abort.abort(Object.assign(new Error(message), { name }));
  }

  async #call(event: number, open: OpenCall): Promise<unknown> {
    const { step, key, value } = open.request;
    const call = ++this.#lastId;
    this.#calls.set(call, open);
    try {
      const sent = { event, call, step: this.#steps?.steps.indexOf(step) ?? 0, key, value: shown(value) };
      return open.attempts.get(await this.#place.link.ask('call', sent))?.result;
    } catch (error) {
      // The pipeline may have closed without a last word.
      for (const { abort } of open.attempts.values()) abort.abort(error);
      throw error;
    } finally {
      this.#calls.delete(call);
    }
  }

  #as<Result>(running: Running | null, begin: () => Result): Result {
    this.#place.activity.beat();
    if (running === null) return begin();
    return this.#current.run(running, () => {
      this.#enter();
      try {
        return begin();
      } finally {
        this.#leave();
      }
    });
  }

  #enter(): void {
    const running = this.#current.getStore();
    if (running !== undefined && this.#suspects.has(running))
      this.#place.activity.enter(running.session, running.partition, running.suspect);
  }

  #leave(): void {
    this.#place.activity.leave();
  }
}

function shown(value: unknown): string {
  try {
    return JSON.stringify(value) ?? 'null';
  } catch (error) {
    return JSON.stringify(`(${messageOf(error)})`);
  }
}
