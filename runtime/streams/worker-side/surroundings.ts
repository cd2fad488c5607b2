/**
 * What the steps find around them on a worker thread. It answers their questions from the facts that came with the running batch or tick,
 * and collects what they report for its reply.
 */

import type { FollowNotices, NoticeSource, Remark } from '../../../core/events/notices/remarks.ts';
import { suspectNamed, TICK_SUSPECT } from '../../../core/events/operators/thread-suspects.ts';
import { setLimits } from '../../../core/events/operators/time-limits.ts';
import { FREE } from '../../../core/events/time/held-partition.ts';
import type { Operator } from '../../../core/hooks/operator.ts';
import type { OperatorHost, OperatorSteps } from '../../../core/hooks/operator-host.ts';
import type { PluginLog, StepContext } from '../../../core/hooks/steps.ts';
import { InvariantViolation, invariant } from '../../../core/kit/assert.ts';
import { SYSTEM_SEAMS } from '../../events/shared/seams.ts';
import { CurrentCorrections } from '../inputs/corrections.ts';
import { noteFeeders } from '../operators/held-clocks.ts';
import { ReplayClock } from '../operators/replay-clock.ts';
import type { StepParts } from '../operators/step-parts.ts';
import { WaitingResults } from '../operators/waiting-results.ts';
import type { Activity } from '../threads/activity.ts';
import type { Link } from '../threads/link.ts';
import type { AppCalls, Report, StepsOrigin, Work } from '../threads/protocol.ts';

/** One stream's place on this thread. */
export interface Place {
  readonly origin: StepsOrigin;
  readonly link: Link<AppCalls>;
  readonly session: number;
  readonly activity: Activity;
  readonly log: PluginLog;
  readonly closing: AbortController;
}

export class Surroundings {
  reports: Report[] = [];
  heldBecause: string | null = null;
  readonly corrections: CurrentCorrections | null;
  readonly #place: Place;
  readonly #misses = { count: 0 };
  readonly #waitingResults: WaitingResults;
  #sources: NoticeSource[] = [];
  #work: Work | null = null;
  #replayClock: StepParts['replayClock'] = null;
  #mayGiveWay = false;
  /** The event at hand, as a suspect. */
  #event = 0;

  constructor(place: Place) {
    const { corrections, config } = place.origin;
    this.corrections = corrections && new CurrentCorrections(corrections, config.storedName);
    this.#place = place;
    this.#waitingResults = new WaitingResults(place.origin.config.handling, { ...SYSTEM_SEAMS, log: place.log });
  }

  get work(): Work {
    invariant(this.#work !== null, 'E660: steps ask about the app only in a batch or a tick');
    return this.#work;
  }

  get remarks(): readonly Remark[] {
    return this.#sources.flatMap((source, at) =>
      Array.from(source.list(), (one) => ({ ...one, subject: `${at} ${one.subject}` })),
    );
  }

  /** The app's thread creates the steps too, and shows what they notice without any event. */
  onCreated(): void {
    this.#sources = this.#sources.filter((source) => [...source.list()].length === 0);
  }

  begin(work: Work): void {
    this.#work = work;
    this.reports = [];
    this.heldBecause = work.heldBecause;
    this.#mayGiveWay = work.mayGiveWay;
    this.#replayClock = work.replay && ReplayClock.from(work.replay);
  }

  hold(problem: string): void {
    this.heldBecause = problem;
    this.reports.push({ type: 'held', problem });
  }

  context(): Partial<StepContext> & { readonly followNotices: FollowNotices } {
    return {
      ...this.corrections?.context(),
      mixedBy: () => this.work.facts.mixedBy,
      isWritten: (topic) => this.work.facts.writtenInputs.includes(topic),
      inputsKeepMs: () => this.work.facts.inputsKeepMs,
      onMissingRow: (count = 1) => (this.#misses.count += count),
      waitAlone: this.#waitingResults.waitAlone,
      aroundResult: (name, release) => this.#aroundResult(suspectNamed(name), release),
      followNotices: (source) => {
        this.#sources.push(source);
        return () => {};
      },
    };
  }

  /** @param firstClock  the index of the table that has the list of feeders */
  parts(
    firstClock: number,
  ): Pick<
    StepParts,
    'states' | 'misses' | 'waitingResults' | 'hasTimeline' | 'haltIfBug' | 'replayClock' | 'onEvent' | 'clocks'
  > {
    return {
      states: this,
      misses: this.#misses,
      waitingResults: this.#waitingResults,
      hasTimeline: () => this.work.hasTimeline,
      haltIfBug: (error) => {
        if (error instanceof InvariantViolation)
          this.reports.push({ type: 'bug', message: error.message, stack: error.stack });
        return error instanceof InvariantViolation;
      },
      replayClock: {
        beforeEvent: (delivery, state) => this.#replayClock?.beforeEvent(delivery, state),
        beforeRecord: (writtenMs, state) => this.#replayClock?.beforeRecord(writtenMs, state) ?? true,
      },
      onEvent: (suspect) => (this.#event = suspect),
      clocks: this.#clocks(firstClock),
    };
  }

  #clocks(firstClock: number): StepParts['clocks'] {
    return {
      beforeEvent: ({ tables }) => noteFeeders(tables[firstClock], this.work.seen),
      onApplied: (_, by, hasMoreDue) => {
        if (hasMoreDue || by === 'tick') this.reports.push({ type: 'applied', by, hasMoreDue });
      },
      tickAfter: (_, afterMs) => void this.reports.push({ type: 'retry', afterMs }),
      giveWay: (state) => {
        if (!this.#mayGiveWay) return false;
        this.#mayGiveWay = false;
        setLimits(state, FREE);
        this.reports.push({ type: 'gave way' });
        return true;
      },
    };
  }

  /** Notes each call in shared memory, and fails those that have ended earlier threads. */
  watching(operator: Operator): Operator {
    const { tick, read } = operator;
    return {
      ...operator,
      apply: (event, scope) => this.#around(scope.partition, this.#event, () => operator.apply(event, scope)),
      ...(read && { read: (record, scope) => this.#around(scope.partition, this.#event, () => read(record, scope)) }),
      ...(tick && { tick: (scope) => this.#around(scope.partition, TICK_SUSPECT, () => tick(scope)) }),
    };
  }

  /** The same for the operators of an rc file. */
  watchingAll(steps: OperatorSteps, host: OperatorHost): OperatorSteps {
    return {
      counts: steps.counts,
      push: (event, place) => this.#around(host.state.partition, this.#event, () => steps.push(event, place)),
      tick: (runningMs, only) => this.#around(host.state.partition, TICK_SUSPECT, () => steps.tick(runningMs, only)),
    };
  }

  #around<Outputs>(partition: number, suspect: number, call: () => Outputs): Outputs {
    const { activity, session } = this.#place;
    this.#refuseIfGuilty(suspect);
    activity.enter(session, partition, suspect);
    try {
      return call();
    } finally {
      activity.leave();
    }
  }

  #aroundResult(suspect: number, release: () => void): void {
    const { activity } = this.#place;
    const outer = activity.suspect;
    this.#refuseIfGuilty(suspect);
    activity.suspect = suspect;
    try {
      release();
    } finally {
      activity.suspect = outer;
    }
  }

  #refuseIfGuilty(suspect: number): void {
    const { verdicts } = this.work;
    const verdict = verdicts.size === 0 ? undefined : verdicts.get(suspect);
    // Our own stack would only mislead.
    if (verdict !== undefined) throw Object.assign(new Error(verdict), { stack: `Error: ${verdict}` });
  }
}
