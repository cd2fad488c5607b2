/** Notices that the hold of a pipeline has given way, so that events on their way may come late. */

import { GIVE_WAY_MS } from '../time/feeder-verdict.ts';
import type { FollowNotices, Remark } from './remarks.ts';

export interface GivenWayFacts {
  /** The pipelines that the hold no longer waits for. */
  readonly stuck: readonly string[];
  /** Why it cannot see its feeders, once it has stopped waiting for that. Otherwise null. */
  readonly blindCause: string | null;
}

interface GivenWayOptions {
  readonly facts: () => GivenWayFacts;
  /** A hold looks at its feeders only while events flow, so it would not learn that one has recovered in silence. */
  readonly lookAgain: () => void;
  readonly elapsedMs: () => number;
}

export class GivenWay {
  /** Call it when the facts have changed. */
  readonly announce: () => void;
  readonly #options: GivenWayOptions;
  /** By partition. A full state gives way for one batch at a time, so it counts until a minute has passed without that. */
  readonly #full = new Map<number, { readonly cause: string; readonly atMs: number }>();

  constructor(options: GivenWayOptions, follow: FollowNotices) {
    this.#options = options;
    this.announce = follow(this);
  }

  onFull(partition: number, cause: string): void {
    this.#full.set(partition, { cause, atMs: this.#options.elapsedMs() });
    this.announce();
  }

  measure(): void {
    const { stuck, blindCause } = this.#options.facts();
    if (stuck.length > 0 || blindCause !== null) this.#options.lookAgain();
  }

  *list(): Iterable<Remark> {
    const remark = (subject: string, detail: string): Remark => ({ code: 'hold-gave-way', subject, detail });
    const { stuck, blindCause } = this.#options.facts();
    for (const name of stuck) {
      const why = 'which has been stuck for a minute while later events came';
      const effect = `The events that ${name} has left may be late`;
      yield remark(`pipeline ${name}`, `its time no longer waits for pipeline ${name}, ${why}. ${effect}`);
    }
    if (blindCause !== null) yield remark('blind', despite(blindCause));
    for (const [partition, { cause, atMs }] of this.#full) {
      if (this.#options.elapsedMs() - atMs >= GIVE_WAY_MS) continue;
      yield remark(`partition ${partition}`, `the state of partition ${partition} is full, so ${despite(cause)}`);
    }
  }
}

function despite(cause: string): string {
  return `its time no longer waits, although ${cause}. Events may be late`;
}
