/**
 * Tells the hooks of each event or result that has failed for good in a stream's steps (E705). A batch may run again, so a report
 * waits until its failure is committed or parked. Steps that succeed make no attempts, so no metric counts those that fail.
 */

import { type CloudEvent, keyOf } from '../../../core/events/envelope/envelope.ts';
import { plainErrorOf } from '../../../core/events/results/task-changes.ts';
import type { PendingEvent } from '../../../core/events/scheduling/pending-event.ts';
import type { OperatorError } from '../../../core/hooks/operator-host.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import { DefinitionStepError } from '../../../core/hooks/step-error.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { type AttemptOutcome, AttemptReport } from '../../events/shared/attempt-reports.ts';
import { type CallNotes, errorIn } from '../../pipelines/base/handler/call-watch.ts';

export interface StepThrow {
  /** Absent if the runtime has refused what the steps have made. */
  readonly step: string | undefined;
  readonly error: NonNullable<CallNotes['error']>;
}

export function throwIn({ cause }: OperatorError): StepThrow {
  if (cause instanceof DefinitionStepError) return { step: cause.step, error: { thrown: cause.cause } };
  return { step: undefined, error: { thrown: cause } };
}

/** The form in which it crosses threads. */
export function plainThrowOf({ step, error }: StepThrow): StepThrow {
  return { step, error: 'thrown' in error ? { plain: plainErrorOf(error.thrown) } : error };
}

interface StepReportsOptions {
  readonly pipeline: string;
  readonly hooks: HookTable;
  readonly clock: Clock;
}

export class StepReports {
  readonly #options: StepReportsOptions;
  readonly #failed = new WeakMap<PendingEvent, StepThrow>();

  constructor(options: StepReportsOptions) {
    this.#options = options;
  }

  onThrown(event: PendingEvent, thrown: StepThrow): void {
    if (this.#options.hooks.hearsAttempts) this.#failed.set(event, thrown);
  }

  /** fates.ts calls it for every event that comes back. One that its batch has given up is `done` with that batch's commit. */
  end(event: PendingEvent, outcome: AttemptOutcome): void {
    const thrown = this.#failed.get(event);
    if (thrown === undefined) return;
    this.#failed.delete(event);
    if (outcome === 'done' || outcome === 'failed') this.report(event.delivery.event, thrown);
  }

  report(event: CloudEvent, { step, error }: StepThrow): void {
    const { pipeline, hooks, clock } = this.#options;
    if (!hooks.hearsAttempts) return;
    const place = { kind: 'event', ofStep: 'throw', pipeline, key: keyOf(event), name: step ?? event.type } as const;
    const report = new AttemptReport(hooks, { ...place, attempt: 1, startedAtMs: clock.now() }, event);
    report.end({ outcome: 'failed', ms: 0, error: errorIn(error) }, null);
  }
}
