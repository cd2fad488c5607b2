/** Makes a backfill's calls of `mapAsync`, in the slots that the stream's own calls leave free (E757). */

import type { Delivery } from '../../../core/events/contracts.ts';
import type { Prepared, StepCalls } from '../../../core/hooks/step-calls.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { isTurnOver, takeTurn } from '../../kit/take-turn.ts';
import { CallReports } from '../calls/call-reports.ts';
import type { CallOptions } from '../calls/call-slots.ts';
import { type CallingEvent, EventCalls } from '../calls/event-calls.ts';
import type { LiveStream } from './live.ts';

export class ShadowCalls {
  readonly #events: EventCalls;
  readonly #clock: CallOptions['seams']['clock'];
  #wake = (): void => {};

  private constructor(steps: StepCalls, options: CallOptions) {
    this.#clock = options.seams.clock;
    this.#events = new EventCalls(steps, options, () => this.#wake());
  }

  static async open({ name: pipeline, config, services, runner }: LiveStream, steps: StepCalls): Promise<ShadowCalls> {
    const { hooks, seams, aroundCall } = services;
    const reports = await CallReports.open({ pipeline, hooks, seams, remoteContexts: undefined });
    const calls = new ShadowCalls(steps, { pipeline, handling: config.handling, seams, aroundCall, reports });
    if (runner.calls !== null) calls.#events.visit(runner.calls.events);
    return calls;
  }

  /** Resolves once the calls for all of these events have ended. */
  async prepare(deliveries: readonly Delivery[], signal: AbortSignal): Promise<readonly Prepared[]> {
    const begun: CallingEvent[] = [];
    let left = deliveries.length;
    const onPrepared = (): void => {
      left -= 1;
      this.#wake();
    };
    while (left > 0) {
      const change = new Promise<void>((resolve) => (this.#wake = resolve));
      this.#events.startRetries();
      const next = this.#events.hasRoom ? deliveries[begun.length] : undefined;
      if (next !== undefined) begun.push(this.#events.begin(next, onPrepared));
      else await raceAbort(change, signal);
      if (isTurnOver(this.#clock)) await takeTurn(this.#clock);
    }
    return begun.map(({ prepared }) => prepared as Prepared);
  }

  close(reason: Error): void {
    this.#events.close(reason);
  }
}
