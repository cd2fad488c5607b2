/** The settings of a pipeline that a handler's definition can give defaults for. */

interface LimitDefaults {
  /** Maximum number of attempts running at once. */
  readonly concurrent?: number | null | undefined;
  /** Maximum number of attempts started per second. */
  readonly perSecond?: number | null | undefined;
  /** Number of attempts that can start at once after an idle period. Default: one second's worth. */
  readonly burst?: number | undefined;
}

/** Defaults for a pipeline's `handler` settings. The configuration overrides them, value by value. */
export interface HandlerDefaults {
  /** How many worker threads run it. A definition that you pass as an object needs `file` for that. Default 1. */
  readonly threads?: number | undefined;
  /** Time limit per event, or per batch with `handleBatch`. Default 30 seconds. */
  readonly timeoutMs?: number | undefined;
  /** Maximum events per `handleBatch` call. Default 100. */
  readonly batchMax?: number | undefined;
  /** With `handleBatch`: how long a batch may wait to fill. Default 0. */
  readonly batchWaitMs?: number | undefined;
  /** How failed events are retried. Default: 15 attempts in two to five minutes, and 5 quick ones for a request. */
  readonly retry?:
    | { readonly [Name in 'attempts' | 'delayMs' | 'maxDelayMs' | 'jitter' | 'unavailableMs']?: number | undefined }
    | undefined;
  /** Concurrency and rate limits: across all keys, for each key, and for each tenant. With `perTenant`, tenants take turns. */
  readonly limits?:
    | (LimitDefaults & { readonly perKey?: LimitDefaults | undefined; readonly perTenant?: LimitDefaults | undefined })
    | undefined;
  /** The entry of the configuration's `limiters` that its calls count against. With tasks, it is the default for those. */
  readonly limiter?: string | undefined;
  /** Start events by their attribute `priority`, from 1 (first) to 5. Default false. */
  readonly priorities?: boolean | undefined;
}
