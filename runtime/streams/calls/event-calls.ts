/** Takes events through the calls of a stream, on the thread of its steps. It knows no scheduler, and no order among the events. */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { bytesOf } from '../../../core/events/operators/state-values.ts';
import type { CallCounts } from '../../../core/events/operators/stream-status.ts';
import { FailureStreaks } from '../../../core/events/scheduling/failure-streaks.ts';
import type { InspectedItem } from '../../../core/hooks/operator.ts';
import type { CallingStep, Prepared, StepCalls, ValueCall } from '../../../core/hooks/step-calls.ts';
import { Call, CallError, type CallOptions, CallSlots } from './call-slots.ts';

/** One event, from its first step to the end of its last call. */
export class CallingEvent {
  /** Null until then. */
  prepared: Prepared | null = null;
  calls: Call[] = [];
  /** Why nobody needs it any more. */
  aborted: Error | null = null;
  /** An estimate of the memory that it holds. */
  bytes: number;

  constructor(event: CloudEvent) {
    this.bytes = bytesOf(event);
  }

  /** Null unless a call has failed it. */
  get callError(): CallError | null {
    const error = this.prepared?.failure?.error;
    return error instanceof CallError ? error : null;
  }

  /** The event's calls for a key that have not ended. */
  inspect(key: string): readonly InspectedItem[] {
    return this.calls
      .filter(({ request, status }) => request.key === key && status !== 'ended')
      .map(({ request, delivery, status, attempt, failure }) => ({
        kind: `${request.step.name}: ${status === 'due' ? 'retrying' : status} call`,
        name: delivery.event.id,
        value: { value: request.value, attempt, ...(failure !== null && { error: failure.message }) },
      }));
  }
}

export class EventCalls {
  readonly streaks = new FailureStreaks();
  readonly #steps: StepCalls;
  readonly #options: CallOptions;
  /** `inSteps` has changed. */
  readonly #afterSteps: () => void;
  readonly #slots: readonly CallSlots[];
  /** Those that are not prepared yet. */
  readonly #open = new Set<CallingEvent>();

  /** @param onChange  an attempt has ended, or a retry is due */
  constructor(steps: StepCalls, options: CallOptions, onChange: () => void) {
    this.#steps = steps;
    this.#options = options;
    this.#afterSteps = steps.inSteps === undefined ? () => {} : onChange;
    this.#slots = steps.steps.map((step) => new CallSlots(step, { ...options, streaks: this.streaks, onChange }));
  }

  /** Its calls then share the slots of the same steps in there. */
  visit(host: EventCalls): void {
    for (const slots of this.#slots)
      slots.visit(host.#slots.find(({ step }) => step.name === slots.step.name) as CallSlots);
  }

  get hasRoom(): boolean {
    return this.#slots.every((slots) => slots.hasRoom(this.#steps.inSteps ?? 0));
  }

  get isBusy(): boolean {
    return this.running + (this.#steps.inSteps ?? 0) > 0;
  }

  get running(): number {
    return this.#slots.reduce((sum, { running }) => sum + running, 0);
  }

  /** By the names of the steps. */
  get counts(): ReadonlyMap<string, CallCounts> {
    return new Map(this.#slots.map(({ step, counts }) => [step.name, counts]));
  }

  /** Why a call waits for its service; null if none does. */
  get outage(): string | null {
    for (const { step, calls } of this.#slots)
      for (const { outage, failure, status } of calls)
        if (outage !== null && status !== 'ended') return `step ${step.name}: ${failure?.message}`;
    return null;
  }

  /** The step of the call that has had its slot for longest. */
  get slowestStep(): string | null {
    const firsts = this.#slots.flatMap(({ calls }) => calls.values().next().value ?? []);
    return firsts.sort((a, b) => a.startedMs - b.startedMs)[0]?.request.step.name ?? null;
  }

  /** Whether one of the event's calls has asked to wait, or gets no slot because of such calls. */
  isPostponed({ calls }: CallingEvent): boolean {
    return calls.some((call) => (call.status === 'waiting' ? this.#slotsOf(call.request.step) : call).isPostponed);
  }

  /** @param onPrepared  is not called after `abort` */
  begin(delivery: Delivery, onPrepared: (calling: CallingEvent, prepared: Prepared) => void): CallingEvent {
    const { event, topic } = delivery;
    const calling = new CallingEvent(event);
    const call = <Result>(request: ValueCall<Result>) =>
      new Promise<Result>((resolve, reject) => {
        if (calling.aborted !== null) return reject(calling.aborted);
        const one = new Call(request, delivery, resolve as Call['resolve'], reject);
        calling.calls.push(one);
        this.#slotsOf(request.step).add(one);
        this.#afterSteps();
      });
    this.#open.add(calling);
    void this.#steps
      .prepare(event, { topic, delivery, nowMs: this.#options.seams.clock.now(), call })
      .then((prepared) => {
        this.#afterSteps();
        if (!this.#open.has(calling)) return prepared.release?.();
        if (prepared.failure !== undefined) this.abort([calling], new Error('another call for its event has failed'));
        this.#open.delete(calling);
        calling.calls = [];
        calling.prepared = prepared;
        onPrepared(calling, prepared);
      });
    return calling;
  }

  startRetries(): void {
    for (const slots of this.#slots) slots.startRetries();
  }

  abort(events: readonly CallingEvent[], reason: Error): void {
    const open = events.filter((calling) => this.#open.delete(calling));
    for (const calling of open) calling.aborted = reason;
    const calls = open.flatMap((calling) => calling.calls);
    for (const slots of this.#slots) slots.abort(calls, reason);
    for (const slots of this.#slots) slots.fill();
  }

  close(reason: Error): void {
    this.abort([...this.#open], reason);
    for (const slots of this.#slots) slots.close(reason);
  }

  #slotsOf(step: CallingStep): CallSlots {
    return this.#slots[this.#steps.steps.indexOf(step)] as CallSlots;
  }
}
