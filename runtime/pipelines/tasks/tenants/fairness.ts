/** What a handler's settings say about the order of its events. */

import type { Fairness } from '../../../../core/events/scheduling/fair/ranks.ts';
import { NO_LIMITS } from '../../../../core/events/scheduling/handling-limits.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import type { HandlingConfig } from '../../base/config/pipeline-config.ts';
import type { Runner } from '../../base/handler/handler-runner.ts';

export function isFair({ limits, priorities }: HandlingConfig): boolean {
  return limits.perTenant !== undefined || priorities;
}

/** Null: first come, first served. */
export function fairnessOf(handler: HandlingConfig, runner: Runner, log: PluginLog): Fairness | null {
  if (!isFair(handler) || runner.order !== 'key') return null;
  return {
    // With tasks, the runner has no limits for events, which only take turns.
    perTenant: handler.limits.perTenant === undefined ? null : (runner.limits.perTenant ?? NO_LIMITS),
    priorities: handler.priorities,
    // A thread reports its unit once it has loaded the handler.
    get runMax() {
      return runner.unit === 'batch' ? handler.batchMax : 1;
    },
    warn: (text) => log.warn(text),
  };
}
