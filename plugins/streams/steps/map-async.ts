/** The step `mapAsync`. Its calls run before its event's batch (calls.ts), so the step itself only passes their results on. */

import { fields, NonRetryableError, number } from 'threadkeeper/plugin';
import { copyOf } from '../../../core/events/operators/state-values.ts';
import { EVENT_RETRY_SETTINGS } from '../../../core/events/scheduling/poison.ts';
import type { CallingStep } from '../../../core/hooks/step-calls.ts';
import { derived, written } from '../../../core/kit/fields.ts';
import { type Item, ItemContext, keepsRecord, withOwnValue, withValue } from '../item.ts';
import { passUnpacked } from '../leaving.ts';
import { parametersOf, passDrop, type StepKind, type StepPlan, validated } from '../step.ts';
import type { CallContext } from '../types.ts';

const OPTIONS = fields({
  concurrency: number({ min: 1, max: 1024, whole: true, otherwise: 16 }),
  timeoutMs: number({ min: 1, max: 2 ** 31 - 1, whole: true, otherwise: 30_000 }),
  retry: derived(written(EVENT_RETRY_SETTINGS)),
});

export interface CallPlan extends StepPlan {
  readonly settings: Omit<CallingStep, 'name' | 'isFirst'>;
  /** It leaves the item as it is, so that a retry gets the same value. */
  call(item: Item, attempt: { readonly signal: AbortSignal }): Promise<Item>;
}

export const mapAsync = {
  keepsType: true,
  plan(given: unknown, options: unknown = {}): CallPlan {
    if (typeof given !== 'function') throw new TypeError(`expected a function as its argument, found ${typeof given}`);
    const { retry = {}, ...limits } = validated(OPTIONS, options);
    const takesContext = parametersOf(given) > 1;
    return {
      // The results of a postponed event are released (postponed.ts).
      create: () => ({ push: passUnpacked, release: ({ item }, node) => passUnpacked(item, node), drop: passDrop }),
      settings: { ...limits, retry },
      async call(item, attempt) {
        const own = withOwnValue(item);
        const context = new ItemCallContext(own, attempt);
        const result: unknown = await given(own.value, takesContext ? withOwnMembers(context) : context);
        if (result === undefined)
          throw new NonRetryableError('its function has returned undefined. For no value, return null');
        // The result may come from a cache, which can change before the batch runs.
        return keepsRecord(own, result) ? own : withValue(own, copyOf(result));
      },
    };
  },
} satisfies StepKind;

class ItemCallContext extends ItemContext implements CallContext {
  readonly #attempt: { readonly signal: AbortSignal };

  constructor(item: Item, attempt: { readonly signal: AbortSignal }) {
    super(item);
    this.#attempt = attempt;
  }

  get signal(): AbortSignal {
    return this.#attempt.signal;
  }
}

/** So that a spread of the context has all of them. That costs more than an instant call. */
function withOwnMembers(context: CallContext): CallContext {
  return {
    key: context.key,
    time: context.time,
    get event() {
      return context.event;
    },
    get signal() {
      return context.signal;
    },
  };
}
