/**
 * The auditor: a function from a history to the promises that it breaks. It sees only public calls and the app's own code, and imports
 * nothing from outside this folder. Each rule excuses only what the manual allows, and only for the work that an operation has touched.
 */

import { CALM_RULES } from './calm.ts';
import { CLEANUP_RULES } from './cleanup.ts';
import { DIGEST_RULES } from './digests.ts';
import type { History, Rules, Suspicion } from './history.ts';
import { LEDGER_RULES } from './ledger.ts';
import { OPERATION_RULES } from './operations.ts';
import { ORDER_RULES } from './orders.ts';
import { PLAN_RULES } from './plans.ts';
import { QUEUE_RULES } from './queues.ts';
import { REPEAT_RULES } from './repeats.ts';
import { RESTART_RULES } from './restarts.ts';
import { RUN_RULES } from './runs.ts';
import { STREAM_RULES } from './streams.ts';
import { timelinesOf } from './timelines.ts';
import { TIMER_AND_TASK_RULES } from './timers-and-tasks.ts';

export const RULES: Rules = {
  ...LEDGER_RULES,
  ...TIMER_AND_TASK_RULES,
  ...RUN_RULES,
  ...ORDER_RULES,
  ...PLAN_RULES,
  ...QUEUE_RULES,
  ...OPERATION_RULES,
  ...RESTART_RULES,
  ...REPEAT_RULES,
  ...CALM_RULES,
  ...CLEANUP_RULES,
  ...DIGEST_RULES,
  ...STREAM_RULES,
};

export type Finding = Suspicion & { readonly rule: string };

/** Also those that have an excuse. */
export function* findingsIn(history: History): Iterable<Finding> {
  for (const timeline of timelinesOf(history))
    for (const [rule, check] of Object.entries(RULES))
      for (const found of check(timeline))
        yield typeof found === 'string' ? { rule, detail: found } : { rule, ...found };
}

export function audit(history: History): Finding[] {
  return [...findingsIn(history)].filter(({ excuse }) => excuse === undefined);
}
