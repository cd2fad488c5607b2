/**
 * Changes the limits of a running sink, for a reload and for the znode that its handler has as `concurrency`.
 *
 * The configuration overrides that znode. We watch it all the same, because a reload can remove the override.
 */

import { CREDITS_PER_SLOT } from '../../../core/events/scheduling/index-plan.ts';
import type { StepContext } from '../../../core/hooks/steps.ts';
import { type CheckedPipeline, stepThreadsOf } from '../base/config/check-pipelines.ts';
import { HandlerWatches } from '../base/handler/watches.ts';
import type { Sink } from '../sink/sink.ts';

/** The default of `inFlightMax` is within these. Each credit may be a gap in the offset's znode, which ends at a MiB. */
const IN_FLIGHT = { min: 1024, max: 25_000 };
/** Operators commit thousands of events at once, and run the next batches meanwhile. */
const OPERATORS_IN_FLIGHT = 4096;

export class SinkLimits {
  readonly #sink: Sink;
  readonly #context: StepContext;
  #checked: CheckedPipeline;
  /** The znode's last good value. Undefined without a znode. */
  #watched: number | undefined;

  constructor(sink: Sink, checked: CheckedPipeline, context: StepContext) {
    this.#sink = sink;
    this.#checked = checked;
    this.#context = context;
  }

  /** Resolves once the sink has the znode's value, and follows it until the sink closes. @throws Error if it cannot be read */
  async watch(): Promise<void> {
    const znode = this.#checked.handler?.concurrencyZnode;
    if (znode === undefined) return;
    const watches = new HandlerWatches(this.#context.watch, this.#context);
    this.#sink.closing.addEventListener('abort', () => watches.close(), { once: true });
    await watches.load((watch) => watch(znode).subscribe((value) => this.#onValue(value)));
  }

  /** Takes the limits of this configuration. */
  apply(checked: CheckedPipeline): void {
    this.#checked = checked;
    if (checked.handler === null) return;
    const { config, concurrencyZnode: znode } = checked.handler;
    const concurrency = config.concurrency ?? this.#watched ?? checked.handler.concurrency;
    if (znode !== undefined && config.concurrency !== null) {
      this.#context.log.warn(
        `the configuration overrides znode ${znode.path}, so its concurrency is ${concurrency}. To use the znode's ${this.#watched}, remove handler.concurrency`,
      );
    }
    this.#sink.setLimits({ handler: config, concurrency, inFlightMax: inFlightMaxOf(checked, concurrency) });
  }

  #onValue(value: number): void {
    if (value === this.#watched) return;
    this.#watched = value;
    this.apply(this.#checked);
  }
}

export function inFlightMaxOf(
  { config, handler, operators }: CheckedPipeline,
  concurrency = handler?.concurrency ?? 1,
): number {
  const slots = concurrency * Math.max(1, handler?.config.threads ?? 0);
  const least = operators.length > 0 && handler === null ? OPERATORS_IN_FLIGHT : IN_FLIGHT.min;
  // One batch fills while the one before it is committed. Without the wait, a program may rely on the default to keep what a batch
  // emits within one transaction.
  const filling = handler?.config.batchWaitMs ? 2 * handler.config.batchMax : 0;
  const wanted = Math.max(
    CREDITS_PER_SLOT * slots,
    filling,
    OPERATORS_IN_FLIGHT * stepThreadsOf({ config, operators }),
  );
  return config.inFlightMax ?? Math.max(least, Math.min(IN_FLIGHT.max, wanted));
}
