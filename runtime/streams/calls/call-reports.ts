/** Tells the hooks and the metrics of each attempt of a call of `mapAsync`, and runs it inside the plugins' contexts (E705). */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { AttemptContext } from '../../../core/hooks/attempts.ts';
import type { HookTable } from '../../../core/hooks/plugin-hooks.ts';
import type { ValueCall } from '../../../core/hooks/step-calls.ts';
import type { EnterContexts } from '../../events/shared/attempt.ts';
import { type AttemptOutcome, AttemptReport, dueAtMsOf } from '../../events/shared/attempt-reports.ts';
import { loadCallContexts } from '../../events/shared/call-contexts.ts';
import type { Seams } from '../../events/shared/seams.ts';

interface CallReportsOptions {
  readonly pipeline: string;
  readonly hooks: HookTable;
  readonly seams: Seams;
  /** Those that worker threads have loaded. Absent if the calls run on this thread. */
  readonly remoteContexts: readonly AttemptContext[] | undefined;
}

interface ReportedCall {
  readonly request: ValueCall<unknown>;
  readonly delivery: Delivery;
  readonly attempt: number;
  /** Null unless an earlier attempt has failed. */
  readonly failure: unknown;
}

export interface CallReport {
  /** Its values of the hook `attemptContext`. */
  readonly contexts: readonly unknown[];
  end(outcome: AttemptOutcome, error?: unknown): void;
}

export class CallReports {
  /** Null without contexts on this thread. */
  readonly enter: EnterContexts | null;
  readonly #options: CallReportsOptions;
  readonly #contexts: readonly AttemptContext[];

  static async open(options: CallReportsOptions): Promise<CallReports> {
    const { hooks, seams, remoteContexts } = options;
    if (remoteContexts !== undefined) return new CallReports(options, remoteContexts, null);
    const contexts = hooks.attemptContexts();
    const modules = contexts.map(({ module }) => module);
    return new CallReports(options, contexts, await loadCallContexts(modules, seams.log));
  }

  private constructor(options: CallReportsOptions, contexts: readonly AttemptContext[], enter: EnterContexts | null) {
    this.#options = options;
    this.#contexts = contexts;
    this.enter = enter;
  }

  /** Null if nobody listens. */
  begin({ request: { step, key }, delivery, attempt, failure }: ReportedCall): CallReport | null {
    const { pipeline, hooks, seams, remoteContexts } = this.#options;
    if (!hooks.watchesAttempts) return null;
    const { clock } = seams;
    const { event, timeMs } = delivery;
    const [startedAtMs, fromMs] = [clock.now(), clock.elapsedMs()];
    const facts = {
      kind: 'event',
      ofStep: 'call',
      pipeline,
      key: key || null,
      name: step.name,
      attempt,
      startedAtMs,
    } as const;
    const report = new AttemptReport(hooks, facts, event);
    // A later step's value is not due before the calls that make it have ended.
    const dueAtMs = step.isFirst && failure === null ? dueAtMsOf(event, timeMs) : null;
    const thread = remoteContexts === undefined ? 'main' : 'handler';
    return {
      contexts: this.#contexts.map(({ valueFor }) => valueFor(report.attempt, thread)),
      end: (outcome, error) => report.end({ outcome, ms: clock.elapsedMs() - fromMs, error }, dueAtMs),
    };
  }
}
