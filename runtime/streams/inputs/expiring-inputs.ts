/** Warns of events that a broker's retention will remove before a stream has read them. The event log keeps such events instead. */

import { mergedOffsets } from '../../../core/events/groups/merge-position.ts';
import type { NoticeSource, Remark } from '../../../core/events/notices/remarks.ts';
import type { Clock } from '../../../core/hooks/steps.ts';
import { spanText } from '../../../core/kit/findings/finding.ts';
import type { Topic } from '../../pipelines/base/topics/topic.ts';
import type { Reading } from './input-reader.ts';

const ASK_EVERY_MS = 10_000;

interface Watched {
  readonly pipeline: string;
  readonly reading: Reading;
  /** Those on a broker. */
  readonly inputs: readonly Topic[];
  readonly mayLag: () => boolean;
  readonly clock: Clock;
}

export class ExpiringInputs implements NoticeSource {
  readonly #watched: Watched;
  readonly #found = new Map<string, Remark>();
  #askedMs = -Infinity;

  constructor(watched: Watched) {
    this.#watched = watched;
  }

  list(): Iterable<Remark> {
    return this.#found.values();
  }

  /** While a broker does not respond, what is known stays. */
  async measure(): Promise<void> {
    const { inputs, clock } = this.#watched;
    if (this.#found.size === 0 && clock.elapsedMs() - this.#askedMs < ASK_EVERY_MS) return;
    // A stream that keeps up has nothing old, and should cost the broker nothing.
    if (this.#found.size === 0 && !this.#watched.mayLag()) return;
    this.#askedMs = clock.elapsedMs();
    await Promise.allSettled(inputs.map((topic) => this.#look(topic)));
  }

  async #look({ name, propagator: { external, rewind, bounds } }: Topic): Promise<void> {
    const { pipeline, reading, clock } = this.#watched;
    const { signal } = reading;
    const retentionMs = (await external?.retentionMs?.()) ?? null;
    if (retentionMs === null || rewind === undefined || bounds === undefined) return;
    // The broker goes by the timestamps of records.
    const nowMs = clock.now();
    const [{ topicId }, starts, younger] = await Promise.all([
      bounds.extent(signal),
      rewind.offsetsAt('start', signal),
      rewind.offsetsAt({ timeMs: Math.floor(nowMs - retentionMs / 2) }, signal),
    ]);
    const offsets = mergedOffsets(reading.ledger.positionWith([]), name, topicId);
    const isOld = younger.some((first, at) => first > Math.max(offsets[at] ?? 0, starts[at] ?? 0));
    const detail = `topic ${name} has unread events that are older than half its retention of ${spanText(retentionMs)}`;
    if (isOld) this.#found.set(name, { code: 'inputs-expire', pipeline, subject: name, detail });
    else this.#found.delete(name);
  }
}
