/**
 * Counts the events that operators discard, by pipeline and cause, and logs the first of each cause. Counts start with the
 * process and survive reloads.
 */

import { DiscardRate } from '../../../core/events/operators/discard-rate.ts';
import { StepTotals } from '../../../core/events/operators/step-counts.ts';
import type { InputLag } from '../../../core/events/time/input-lags.ts';
import { LateEvents, lineOf } from '../../../core/events/time/late-events.ts';
import type { OperatorHost, PlacedDiscard } from '../../../core/hooks/operator-host.ts';
import { ADVICE } from '../../../core/kit/findings/kinds.ts';
import type { Seams } from '../../events/shared/seams.ts';
import type { HealthSigns, PipelineStatus } from '../../pipelines/base/pipeline-status.ts';

/** Causes become labels of metrics. Beyond this many in one pipeline, new ones count as `other`. */
const CAUSES_MAX = 32;

export interface BatchCounts {
  /** How many events each operator has got. */
  readonly inputs: readonly number[];
  /** From `StepCounts`. */
  readonly stepCounts: readonly number[];
  readonly discards: readonly PlacedDiscard[];
  readonly withoutRow: number;
}

export class Discards {
  readonly steps = new StepTotals();
  #rate = new DiscardRate();
  /** Null until an event is late, or an input lags. */
  #late: LateEvents | null = null;
  /** By the operator's position. All steps of a stream are one operator, so this has the step that has discarded last. */
  readonly #discarders: string[] = [];
  /** The same: what that step has advised. */
  readonly #advice: (string | undefined)[] = [];
  #withoutRow = 0;
  readonly #byCause = new Map<string, number>();
  readonly #logged = new Set<string>();
  /** The same for late events. `#late` corrects these lines, so both are forgotten together. */
  readonly #loggedLate = new Set<string>();

  /** Call it once the batch is committed: a batch that runs again must not count twice. */
  add({ inputs, stepCounts, discards, withoutRow }: BatchCounts, chain: OperatorHost, { log, clock }: Seams): void {
    this.steps.add(chain.steps.counted, stepCounts);
    this.#rate.add(inputs, discards, clock.elapsedMs());
    this.#withoutRow += withoutRow;
    for (const { operator, at, step, cause, detail, advice, lateness } of discards) {
      const name = this.#byCause.has(cause) || this.#byCause.size < CAUSES_MAX ? cause : 'other';
      this.#byCause.set(name, (this.#byCause.get(name) ?? 0) + 1);
      const stepName = chain.steps.nameOf({ at, step });
      this.steps.addDiscard(stepName, name);
      const by = chain.steps.isOfStream(at) ? `step ${stepName}` : `operator ${operator}`;
      this.#discarders[at] = by;
      this.#advice[at] = advice;
      const late = lateness && this.#lateEvents.add(at, lateness, clock.elapsedMs());
      const subject = `${by} ${name} ${late?.reason}`;
      const logged = late ? this.#loggedLate : this.#logged;
      if (logged.has(subject)) continue;
      logged.add(subject);
      const text = late
        ? `${by} discards events (late): ${lineOf(late)}`
        : `${by} discards events (${cause}): ${detail.replace(`${by}: `, '')}`;
      log.warn(`${text}. Further ones are not logged: see status`);
    }
    for (const at of new Set(discards.flatMap(({ at, lateness }) => (lateness ? at : []))))
      for (const line of this.#lateEvents.takeCorrections(at))
        log.warn(`${this.#discarders[at]} discards events that are later still: ${line}`);
  }

  onInputLag(lag: InputLag, elapsedMs: number): void {
    this.#lateEvents.onInputLag(lag, elapsedMs);
  }

  get #lateEvents(): LateEvents {
    this.#late ??= new LateEvents();
    return this.#late;
  }

  /** For an erase. The next late event names its cause again. */
  forgetKeys(): void {
    this.#forgetLate();
  }

  /** A reprocess judges each event again, so the earlier discards are no finding any more. */
  onReprocess(): void {
    this.#rate = new DiscardRate();
    this.#forgetLate();
  }

  #forgetLate(): void {
    this.#late = null;
    this.#loggedLate.clear();
  }

  /** @param isStored  whether its topic keeps the events, so that a reprocess can count them */
  applyTo(status: PipelineStatus, elapsedMs: number, isStored: boolean): PipelineStatus {
    const signs = this.#signsAt(elapsedMs, isStored ? ADVICE.countLate(status.steps) : ADVICE.lateInMemory);
    return {
      ...status,
      discarded: Object.fromEntries(this.#byCause),
      ...(this.#withoutRow > 0 && { withoutRow: this.#withoutRow }),
      ...(signs !== null && { signs: { ...status.signs, ...signs } }),
    };
  }

  #signsAt(elapsedMs: number, howToCount: string): HealthSigns | null {
    const problem = this.#rate.problemAt(elapsedMs);
    if (problem === null) return null;
    const { at, cause, count, events, hint } = problem;
    const text = `${this.#discarders[at]} has discarded ${count} of ${events} recent events (${cause})`;
    const advice = this.#advice[at];
    if (advice !== undefined) return { discarding: text, discardAdvice: `${advice}. ${howToCount}` };
    const late = cause === 'late' ? this.#late?.explain(at, elapsedMs) : null;
    if (late == null) return { discarding: `${text}: ${hint}` };
    const discardAdvice = `${late.advice}. ${howToCount}`;
    return { discarding: `${text}: ${late.cause}`, discardAdvice };
  }
}

/** An entry is created when a pipeline first gets operators, and removed with the pipeline. */
export type DiscardsByPipeline = Map<string, Discards>;
