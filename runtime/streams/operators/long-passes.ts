/**
 * Lets the host in while a definition's steps work through many results, as behind a closing window (E642).
 *
 * A call of the chain cannot yield. So once its results have taken a whole turn, it leaves the rest in the state, as it does when a
 * transaction is full. Ticks then finish those before anything else runs, which keeps their order.
 */

import { TURN_MS, takeTurn } from '../../kit/take-turn.ts';
import { type Act, type Applied, Applier, type ApplyOptions } from './applier.ts';
import { sizeOf } from './batch-output.ts';
import type { StepParts } from './step-parts.ts';

/** The ticks may add about as much to their transaction as the whole call could have. */
const EXTRA_ROOM = 1000;

export class LongPasses {
  /** Whether the last call has left results, only because its time was up. */
  isCut = false;
  readonly #parts: StepParts;
  readonly #applier: Applier;
  #sinceMs: number | null = null;

  constructor(parts: StepParts) {
    this.#parts = parts;
    this.#applier = new Applier(parts);
  }

  /** Like `Applier.apply`. */
  apply(act: Act, options: ApplyOptions): Applied {
    const { chain, badResults, busy, waitingResults, clocks } = this.#parts;
    const { state, offset } = options;
    this.#sinceMs = null;
    this.isCut = false;
    // Otherwise a result fails with its event, or the call has to repeat its trial exactly.
    if (badResults.areGivenUp && options.output.results?.isCareful !== true) chain.isTimeUp = this.#isTimeUp;
    waitingResults.before(state, offset < 0 ? 'tick' : 'event');
    // A batch reports its events together, because two more looks at the clock would cost each of them.
    if (offset < 0) busy?.onRun();
    const outcome = this.#applier.apply(act, options);
    if (offset < 0) busy?.onYield();
    const retryMs = waitingResults.untilRetryMs(state.partition);
    if (retryMs < Infinity) clocks?.tickAfter(state, retryMs);
    chain.isTimeUp = undefined;
    this.isCut &&= outcome === 'applied' && chain.hasMoreDue;
    return outcome;
  }

  /** Call it if `isCut`. What a tick cannot do stays due, for the next event or tick. */
  async finish(
    tick: Act,
    { state, output }: Pick<ApplyOptions, 'state' | 'output'>,
    isVoid: () => boolean,
  ): Promise<void> {
    while (this.isCut && sizeOf(output) < this.#parts.changesMax + EXTRA_ROOM) {
      await takeTurn(this.#parts.seams.clock);
      if (isVoid()) return;
      this.apply(tick, { state, offset: -1, output, roomMax: Number.POSITIVE_INFINITY });
    }
  }

  readonly #isTimeUp = (): boolean => {
    const nowMs = this.#parts.seams.clock.elapsedMs();
    this.#sinceMs ??= nowMs;
    this.isCut ||= nowMs - this.#sinceMs >= TURN_MS;
    return this.isCut;
  };
}
