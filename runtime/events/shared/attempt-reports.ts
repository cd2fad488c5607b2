/** Tells the hooks and the metrics of an attempt, on the main thread. Events, tasks and consumers all report here (E420). */

import type { CloudEvent } from '../../../core/events/envelope/envelope.ts';
import { traceOf } from '../../../core/events/envelope/trace-context.ts';
import type { AttemptInfo, EndedAttempt } from '../../../core/hooks/attempts.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';

export type AttemptFacts = Omit<AttemptInfo, 'id' | 'traceparent'>;
export type AttemptOutcome = EndedAttempt['outcome'];

let lastId = 0;

export class AttemptReport {
  readonly attempt: AttemptInfo;
  readonly #hooks: HookTable;
  readonly #event: CloudEvent;

  /** Calls the hook `attempting`. */
  constructor(hooks: HookTable, facts: AttemptFacts, event: CloudEvent) {
    const { kind, pipeline, key, name, attempt, startedAtMs, ofStep } = facts;
    const traceparent = traceOf(event)?.traceparent;
    const info = { id: String(++lastId), kind, pipeline, key, name, attempt, startedAtMs, traceparent };
    this.attempt = ofStep === undefined ? info : Object.assign(info, { ofStep });
    this.#hooks = hooks;
    this.#event = event;
    hooks.attempting.call(this.attempt, event);
  }

  /** @param dueAtMs  since when the work had waited, if that is known */
  end(end: Pick<EndedAttempt, 'outcome' | 'ms' | 'error'>, dueAtMs: number | null): void {
    const { meter, attempted } = this.#hooks;
    const { outcome, ms } = end;
    if (this.attempt.ofStep !== 'throw')
      meter?.countAttempt(this.attempt, end, this.attempt.attempt === 1 ? dueAtMs : null);
    if (!attempted.isUsed()) return;
    const error = outcome === 'retry' || outcome === 'failed' ? end.error : undefined;
    attempted.call(Object.assign({}, this.attempt, { ms, outcome, error }), this.#event);
  }
}

/** When the event could first have been handled. Null if it has no time. */
export function dueAtMsOf({ time, notbefore }: CloudEvent, storedMs: number | undefined): number | null {
  const msOf = (text: unknown): number => (typeof text === 'string' ? Date.parse(text) || 0 : 0);
  return Math.max(storedMs ?? msOf(time), msOf(notbefore)) || null;
}
