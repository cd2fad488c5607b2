/**
 * The one reader of a pipeline's topic `<pipeline>.state`, which has its waiting events, the records of its keys, and the change log of
 * its operators.
 */

import type { SplitChangeLog } from '../../../../core/hooks/split-change-log.ts';
import type { ScanStart } from '../../../../core/hooks/steps.ts';
import type { ScannedChunk } from '../../../events/shared/scanned-chunk.ts';
import type { CompletePropagator } from '../plugins/complete-propagator.ts';
import type { OwnTopic } from '../topics/own-topic.ts';
import type { Topics } from '../topics/topics.ts';

export class StateTopic {
  readonly own: OwnTopic;
  /** False once a `scanFrom` had to read the whole topic. */
  hasOffsets = true;
  readonly #topics: Topics;
  /** The offset after the events that a scan has read, or is about to read. */
  #next = 0;

  constructor(own: OwnTopic, { topics }: { readonly topics: Topics }) {
    this.own = own;
    this.#topics = topics;
  }

  get name(): string {
    return this.own.name;
  }

  get isExternal(): boolean {
    return this.#topics.get(this.name)?.propagator.external !== undefined;
  }

  /** @internal Undefined if it cannot be split, or is not open. */
  get changeLog(): SplitChangeLog | undefined {
    return this.#topics.get(this.name)?.propagator.changeLog;
  }

  /** @internal The most events in one transaction. */
  get batchMax(): number {
    return this.#topics.get(this.name)?.batchMax ?? 0;
  }

  /**
   * Reads everything from an offset that was committed before the call. If the propagator cannot, an event's offset is its position in
   * a scan. Call it once the topic is open.
   */
  async *scanFrom(start: ScanStart, signal: AbortSignal): AsyncGenerator<ScannedChunk> {
    this.#next = Math.max(0, start.offset);
    for await (const chunk of this.#scan(this.own.current?.propagator, start, signal)) {
      this.#next = chunk.next;
      yield chunk;
    }
  }

  /** Like `scanFrom`, for operators. Their topic is open from the start, and their reads don't count for `follow`. */
  scanChanges(start: ScanStart, signal: AbortSignal): AsyncGenerator<ScannedChunk> {
    return this.#scan(this.#topics.get(this.name)?.propagator, start, signal);
  }

  async *#scan(
    propagator: CompletePropagator | undefined,
    start: ScanStart,
    signal: AbortSignal,
  ): AsyncGenerator<ScannedChunk> {
    const { offset } = start;
    const chunks = (await propagator?.scanFrom(start, signal)) ?? null;
    this.hasOffsets = chunks !== null;
    if (chunks !== null) return yield* chunks;
    let next = 0;
    for await (const some of propagator?.scan(signal) ?? []) {
      const events = some.map((event) => ({ offset: next++, event })).filter((one) => one.offset >= offset);
      if (next > offset) yield { events, next, end: next };
    }
  }

  /**
   * Calls `onMore` at first, and whenever the topic may have new events. Resolves at once if its propagator has no `cursor`.
   * @param onMore  reads them with `scanFrom`
   */
  async follow(signal: AbortSignal, onMore: () => Promise<void>): Promise<void> {
    const propagator = this.#topics.get(this.name)?.propagator;
    if (propagator?.hasCursor !== true) return;
    while (propagator.canWaitForEvents && this.hasOffsets) {
      await onMore();
      if (this.hasOffsets) this.#next = await propagator.untilEventsFrom(this.#next, signal);
    }
    const cursor = await propagator.cursor('end', signal);
    for (;;) {
      await onMore();
      await cursor.untilMore(signal);
      for await (const _ of cursor.rest(signal));
    }
  }
}
