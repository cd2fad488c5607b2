/** Reports each call of a consumer's work as an attempt, and runs it inside the contexts of the hook `attemptContext`. */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { AttemptContext } from '../../../../core/hooks/attempts.ts';
import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import type { Attempt, EnterContexts } from '../../shared/attempt.ts';
import { type AttemptOutcome, AttemptReport, dueAtMsOf } from '../../shared/attempt-reports.ts';
import { loadCallContexts } from '../../shared/call-contexts.ts';

export type ConsumerCall = Attempt<readonly Delivery[], void>;

interface ConsumerReportsOptions {
  readonly group: string;
  /** Returns the hooks. We ask for each call, because a process may become the owner while it consumes. */
  readonly hooks: () => HookTable | Promise<HookTable> | undefined;
  readonly clock: Clock;
  readonly warn: (text: string) => void;
}

interface Contexts {
  readonly hooks: HookTable;
  readonly all: readonly AttemptContext[];
  readonly loading: Promise<EnterContexts | null>;
}

export class ConsumerReports {
  readonly #options: ConsumerReportsOptions;
  #contexts: Contexts | null = null;

  constructor(options: ConsumerReportsOptions) {
    this.#options = options;
  }

  /** Reports the call to the hooks, and settles as `work` does. */
  around(call: ConsumerCall, work: () => Promise<void>): Promise<void> {
    const hooks = this.#options.hooks();
    if (hooks instanceof Promise) return hooks.then((loaded) => this.#watch(loaded, call, work));
    return hooks?.watchesAttempts ? this.#watch(hooks, call, work) : work();
  }

  async #watch(hooks: HookTable, call: ConsumerCall, work: () => Promise<void>): Promise<void> {
    const { clock, group } = this.#options;
    const { all, loading } = this.#contextsOf(hooks);
    const enter = all.length === 0 ? null : await loading;
    const [first] = call.work;
    if (first === undefined || call.isAborted) return;

    const key = call.work.every((one) => one.key === first.key) ? first.key : null;
    const facts = {
      kind: 'consume',
      pipeline: group,
      key,
      name: first.topic,
      attempt: 1,
      startedAtMs: clock.now(),
    } as const;
    const report = new AttemptReport(hooks, facts, first.event);
    const values = all.map(({ valueFor }) => valueFor(report.attempt, 'main'));
    const fromMs = clock.elapsedMs();
    const end = (outcome: AttemptOutcome, error?: unknown): void =>
      report.end({ outcome, ms: clock.elapsedMs() - fromMs, error }, dueAtMsOf(first.event, first.timeMs));
    // Work that ignores its signal may never end.
    const onAbort = (): void => end('aborted');
    call.signal.addEventListener('abort', onAbort);
    try {
      await (enter === null ? work() : enter(values, work));
      if (!call.isAborted) end('done');
    } catch (error) {
      if (!call.isAborted) end('failed', error);
      throw error;
    } finally {
      call.signal.removeEventListener('abort', onAbort);
    }
  }

  #contextsOf(hooks: HookTable): Contexts {
    if (this.#contexts?.hooks === hooks) return this.#contexts;
    const all = hooks.attemptContexts();
    const modules = all.map(({ module }) => module);
    this.#contexts = { hooks, all, loading: loadCallContexts(modules, this.#options) };
    return this.#contexts;
  }
}
