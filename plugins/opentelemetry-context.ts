/** The part of the plugin `opentelemetry` that runs on a handler's thread: it makes the span and the baggage of an event or an attempt active. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { isMainThread } from 'node:worker_threads';
import type * as Api from '@opentelemetry/api';
import type { EnterContext } from 'threadkeeper/plugin';

/** A span cannot cross threads, so pool threads get its identity. */
type CarriedSpan =
  { readonly span: Api.Span } | (Omit<Api.SpanContext, 'traceState'> & { readonly state: string | undefined });

interface Carried {
  readonly carried?: CarriedSpan | undefined;
  readonly baggage?: Record<string, Api.BaggageEntry> | undefined;
  readonly isStep?: boolean;
}

export default async function create(): Promise<EnterContext> {
  const { context, trace, propagation, createContextKey, createTraceState, ROOT_CONTEXT } = await import(
    '@opentelemetry/api'
  );
  const probe = ROOT_CONTEXT.setValue(createContextKey('threadkeeper probe'), true);
  // The SDK of the main thread is not on pool threads, and without a manager no context is ever active.
  if (!isMainThread && context.with(probe, () => context.active()) !== probe)
    context.setGlobalContextManager(contextManager(ROOT_CONTEXT));
  const contextOf = (carried: CarriedSpan | undefined, base: Api.Context): Api.Context => {
    if (carried === undefined) return base;
    if ('span' in carried) return trace.setSpan(base, carried.span);
    const { state, ...ids } = carried;
    return trace.setSpanContext(base, state ? { ...ids, traceState: createTraceState(state) } : ids);
  };
  return (value, call) => {
    const { carried, baggage, isStep } = (value ?? {}) as Carried;
    // A step keeps what `run` has set around it, such as baggage. Other calls must not inherit from the call before them.
    const base = isStep ? context.active() : ROOT_CONTEXT;
    const keepsBaggage = baggage === undefined || propagation.getBaggage(base) !== undefined;
    const withBaggage = keepsBaggage ? base : propagation.setBaggage(base, propagation.createBaggage(baggage));
    return context.with(contextOf(carried, withBaggage), call);
  };
}

export function contextManager(root: Api.Context): Api.ContextManager {
  const storage = new AsyncLocalStorage<Api.Context>();
  const manager: Api.ContextManager = {
    active: () => storage.getStore() ?? root,
    with: (context, call, self, ...args) => storage.run(context, () => call.apply(self, args)),
    bind: (context, target) =>
      typeof target === 'function'
        ? new Proxy(target, { apply: (call, self, args) => storage.run(context, Reflect.apply, call, self, args) })
        : target,
    enable: () => manager,
    disable: () => {
      storage.disable();
      return manager;
    },
  };
  return manager;
}
