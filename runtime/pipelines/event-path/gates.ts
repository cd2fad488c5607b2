/** Checks the scheduler's next event before it starts. It may have to wait, or need no call at all. */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { Instant } from '../../../core/events/envelope/event-times.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { Scheduler } from '../../../core/events/scheduling/scheduler.ts';
import { PendingTimer } from '../../../core/events/scheduling/timers.ts';
import { timerDelivery } from '../../../core/events/state/key-record.ts';
import type { EndedTask } from '../../../core/events/tasks/task-record.ts';
import { instantOf } from '../../events/shared/seams.ts';
import type { StartGate } from '../base/memory/start-gate.ts';
import type { EventSuspects } from './crashes/event-suspects.ts';
import type { FateOptions, Fates } from './fates.ts';

/**
 * What a gate says about the scheduler's next event:
 * - `pass`: the next gate may look at it. After the last one, it starts.
 * - `taken`: the gate has held or settled it, so another event is next.
 * - `wait`: nothing starts now.
 */
export type Passage = 'pass' | 'taken' | 'wait';
export type Gate = (next: PendingEvent) => Passage;

export interface GateOptions extends FateOptions {
  /** Finds events that crash the process. It is null if the topic does not survive a crash. */
  readonly guard: EventSuspects | null;
  /** Delays starts while memory is short. After operators, their loop does this. */
  readonly gate?: StartGate;
  /** Finds the ended task of a queued outcome. If the handler has no tasks, this is absent, and outcomes stay in the store. */
  readonly tasks?: { find(outcome: PendingEvent): EndedTask | null } | undefined;
  /** Whether a request's caller has withdrawn it. Undefined: that is not known yet. */
  readonly isWithdrawn?: ((delivery: Delivery) => boolean | undefined) | undefined;
}

/** A driver's own gates. Undefined stands for one that this pipeline does not need. */
interface OwnGates {
  /** The event's key or partition is not ready. */
  readonly first: readonly (Gate | undefined)[];
  readonly last?: Gate | undefined;
}

export class Gates {
  /** The driver sets it before it takes events. */
  now: Instant;
  /** The stored record of the key of the event that `next` has returned last. */
  record: string | null = null;
  /** The task that has ended, if that event is a task's outcome. */
  ended: EndedTask | null = null;
  readonly #options: GateOptions;
  readonly #scheduler: Scheduler;
  readonly #fates: Fates;
  readonly #gates: readonly Gate[];
  /** A range has only ordinary events, and each of those needs its call (E641). */
  readonly #rangeGates: readonly Gate[];

  constructor(options: GateOptions, fates: Fates, { first, last }: OwnGates) {
    const { duplicates, isWithdrawn, gate, guard } = options;
    this.#options = options;
    this.#scheduler = options.scheduler;
    this.#fates = fates;
    this.now = instantOf(options.seams.clock);
    // The later gates use the record that the first of these reads.
    const needsCall = [
      this.#dropIfObsolete,
      duplicates && this.#dropIfDuplicate,
      isWithdrawn && this.#dropIfWithdrawn,
      this.#refuseIfInvalid,
    ];
    const isSafeNow = [gate && this.#waitForMemory, guard && this.#checkSuspect, last];
    this.#gates = [...first, ...needsCall, ...isSafeNow].filter((one) => one != null);
    this.#rangeGates = [...first, ...isSafeNow].filter((one) => one != null);
  }

  /** The event that may start next; null if none may. */
  next(): PendingEvent | null {
    return this.#scheduler.mayHaveNext ? (this.#options.store.attempt(this.#findNext) ?? null) : null;
  }

  readonly #findNext = (): PendingEvent | null => {
    for (;;) {
      const next = this.#scheduler.peek(this.now);
      if (next === null) return null;
      let passage: Passage = 'pass';
      for (const gate of next.isRange ? this.#rangeGates : this.#gates) {
        passage = gate.call(this, next);
        if (passage !== 'pass') break;
      }
      if (passage !== 'taken') return passage === 'pass' ? next : null;
    }
  };

  /** Whether the event may start behind another one, without a look of its own. */
  isOrdinary(event: PendingEvent): boolean {
    return event.delivery.fingerprint === undefined && !this.#options.guard?.looksAtEach && !this.#needsLook(event);
  }

  /** Starts the event that `next` has returned, and up to so many of its queue in all. */
  takeRun(max: number): readonly PendingEvent[] {
    return this.#start(this.#addRun(this.#scheduler.peek(this.now), max, []));
  }

  /**
   * Starts events of several queues. An event that has failed before comes alone, so that it cannot fail its neighbors again.
   * @param limitOf  how many of a queue's events may start, from this one on
   */
  takeBatch(max: number, limitOf?: (first: PendingEvent, room: number) => number): readonly PendingEvent[] {
    const batch: PendingEvent[] = [];
    for (let room = max; room > 0;) {
      const next = this.next();
      if (next === null || (next.isSolitary && batch.length > 0)) break;
      const first = batch.length;
      this.#addRun(next, limitOf?.(next, room) ?? room, batch);
      for (let at = first; at < batch.length; at += 1) room -= batch[at]?.count ?? 0;
      if (next.isSolitary) break;
    }
    return this.#start(batch);
  }

  /** It stops before any event that the gates must check, such as a duplicate. */
  #addRun(first: PendingEvent | null, max: number, taken: PendingEvent[]): readonly PendingEvent[] {
    const second = taken.length + 1;
    if (first !== null) this.#scheduler.takeFrom(first, max, this.now, taken);
    for (let at = second; at < taken.length; at += 1) {
      const event = taken[at] as PendingEvent;
      const isNew =
        event.delivery.fingerprint === undefined || this.#options.store.attempt(() => !this.#fates.isDuplicate(event));
      if (!isNew || this.#needsLook(event)) this.#fates.putBack(taken.splice(at));
    }
    return taken;
  }

  #start(events: readonly PendingEvent[]): readonly PendingEvent[] {
    const last = events.at(-1);
    if (last === undefined) return events;
    this.#fates.onStarted(events, this.now);
    this.#options.gate?.onEventStarted(last, this.now.elapsedMs);
    return events;
  }

  #dropIfObsolete(next: PendingEvent): Passage {
    const { keys } = this.#options;
    const { key } = next.delivery;
    this.record = keys === null || key === null ? null : keys.latest(key);
    if (next.kind.isPublished || !this.#isObsolete(next)) return 'pass';
    this.#fates.drop([this.#takeAlone(next)], 'obsolete');
    return 'taken';
  }

  #dropIfDuplicate(next: PendingEvent): Passage {
    if (!this.#fates.isDuplicate(next)) return 'pass';
    this.#fates.dropDuplicate(this.#takeAlone(next));
    return 'taken';
  }

  #dropIfWithdrawn(next: PendingEvent): Passage {
    const isWithdrawn = this.#isWithdrawn(next);
    if (isWithdrawn !== true) return isWithdrawn === false ? 'pass' : 'wait';
    this.#fates.dropWithdrawn(this.#takeAlone(next));
    return 'taken';
  }

  /** An event that its schema refuses starts only to reach `onFailure`. */
  #refuseIfInvalid(next: PendingEvent): Passage {
    // A reload may have removed `onFailure`.
    if (next.givenUp !== null && this.#options.runner.hasOnFailure !== true) next.givenUp = null;
    if (next.delivery.schemaFault !== undefined && next.givenUp === null) {
      this.#fates.refuseInvalid(this.#takeAlone(next));
      return 'taken';
    }
    if (this.#isUncertain(next)) next.delivery = { ...next.delivery, isUncertain: true };
    return 'pass';
  }

  #waitForMemory(next: PendingEvent): Passage {
    const stored = { record: this.record, ended: next.kind.taskOf ? this.ended : null };
    const isAdmitted = this.#options.gate?.admitsEvent(next, stored, this.#scheduler.totals.out, this.now.elapsedMs);
    return isAdmitted ? 'pass' : 'wait';
  }

  /** An event that may have crashed the process runs alone. */
  #checkSuspect(next: PendingEvent): Passage {
    const verdict = this.#options.guard?.check(next) ?? 'start';
    if (verdict === 'start') return 'pass';
    if (verdict === 'wait') return 'wait';
    if (verdict !== 'skip') this.#fates.fail([this.#takeAlone(next)], verdict, { isCrash: true });
    return 'taken';
  }

  #takeAlone(next: PendingEvent): PendingEvent {
    this.#scheduler.takeRun(1, this.now);
    return next;
  }

  #needsLook(event: PendingEvent): boolean {
    return event.delivery.schemaFault !== undefined || this.#isWithdrawn(event) !== false || this.#isUncertain(event);
  }

  #isUncertain(event: PendingEvent): boolean {
    return event.isUncertain || this.#options.guard?.mayHaveRunEagerly(event) === true;
  }

  #isWithdrawn({ delivery }: PendingEvent): boolean | undefined {
    const { isWithdrawn } = this.#options;
    return delivery.replyId === undefined || isWithdrawn === undefined ? false : isWithdrawn(delivery);
  }

  #isObsolete(work: PendingEvent): boolean {
    if (work.kind.taskOf === null) return work instanceof PendingTimer && !this.#findTimer(work);
    this.ended = this.#options.tasks?.find(work) ?? null;
    if (this.ended === null) this.#scheduler.timers.forgetOutcome(work);
    return this.ended === null;
  }

  /** The events before a timer may have moved or cancelled it (E84). @returns whether one of the key's timers is still due */
  #findTimer(firing: PendingTimer): boolean {
    const delivery = timerDelivery(firing.delivery, this.#options.pipeline, this.record);
    if (delivery?.event.id !== firing.delivery.event.id) firing.givenUp = null;
    if (delivery !== null) firing.delivery = delivery;
    return delivery !== null;
  }
}
