/** Notes what pipelines wait for. A long wait is logged, and is a finding. */

import { spanText } from '../../../core/kit/findings/finding.ts';
import type { FeedersHost, HostedPipeline } from './host.ts';

const LONG_WAIT_MS = 60_000;
/** In the order in which `status` prefers them. */
const WAITERS = {
  merge: { name: 'its merge', stage: 'source' },
  idle: { name: 'idleMs', stage: 'sink' },
  hold: { name: 'its time', stage: 'sink' },
} as const;

type Waiter = keyof typeof WAITERS;

interface Wait {
  readonly cause: string;
  readonly sinceMs: number;
  readonly isLong: boolean;
}

export class Waits {
  readonly #host: FeedersHost;
  /** By stage, so that a wait ends with the stage that a reload replaces. */
  readonly #waits = {
    merge: new WeakMap<object, Wait>(),
    idle: new WeakMap<object, Wait>(),
    hold: new WeakMap<object, Wait>(),
  };

  constructor(host: FeedersHost) {
    this.#host = host;
  }

  /** @param cause  null ends the wait */
  note(name: string, waiter: Waiter, cause: string | null): void {
    const pipeline = this.#host.byName.get(name);
    const stage = pipeline?.stages[WAITERS[waiter].stage];
    if (stage == null) return;
    if (cause === null) return void this.#waits[waiter].delete(stage);
    const { sinceMs = this.#nowMs, isLong: wasLong = false } = this.#waits[waiter].get(stage) ?? {};
    const wait = { cause, sinceMs, isLong: this.#nowMs - sinceMs >= LONG_WAIT_MS };
    this.#waits[waiter].set(stage, wait);
    if (wait.isLong && !wasLong) pipeline?.warn(this.#textOf(waiter, wait));
  }

  /** The cause of a wait that has lasted this long; otherwise null. */
  causeAfter(ms: number, pipeline: HostedPipeline, waiter: Waiter): string | null {
    const wait = this.#of(pipeline, waiter);
    return wait !== undefined && this.#nowMs - wait.sinceMs >= ms ? wait.cause : null;
  }

  /** For `status`. Null unless the pipeline has waited for long. */
  longWaitOf(pipeline: HostedPipeline): string | null {
    if (pipeline.state === 'paused') return null;
    for (const waiter of Object.keys(WAITERS) as Waiter[]) {
      const wait = this.#of(pipeline, waiter);
      if (wait?.isLong) return this.#textOf(waiter, wait);
    }
    return null;
  }

  #of({ stages }: HostedPipeline, waiter: Waiter): Wait | undefined {
    const stage = stages[WAITERS[waiter].stage];
    return stage === null ? undefined : this.#waits[waiter].get(stage);
  }

  #textOf(waiter: Waiter, { cause, sinceMs }: Wait): string {
    return `${WAITERS[waiter].name} has waited for ${spanText(this.#nowMs - sinceMs)}, because ${cause}`;
  }

  get #nowMs(): number {
    return this.#host.services.seams.clock.elapsedMs();
  }
}
