/**
 * Refuses to move a pipeline's state while a cancel or an erase covers events that the pipeline has not skipped yet (E110), or while a
 * decision is open (E470).
 *
 * Their marks have offsets, which mean nothing on the other side, and a record's time is whatever its producer has set.
 * It reads the marks from the state topic, because the pipeline need not be running.
 */

import { parseMark } from '../../../core/compat/old-records.ts';
import { keyOf } from '../../../core/events/envelope/envelope.ts';
import { eventOfRecord } from '../../../core/events/envelope/passed-record.ts';
import { EraseMarks } from '../../../core/events/erase/erase-marks.ts';
import { CANCEL_NOTES, type CancelMark, CancelMarks } from '../../../core/events/scheduling/cancel-marks.ts';
import { trackDecision, unfinishedText } from '../../../core/events/scheduling/decision.ts';
import { readStoreEvent } from '../../../core/events/state/record-format.ts';
import { stateTopicOf } from '../../../core/events/topics/names.ts';
import { erasedKeyHash } from '../shared/erased-key-hash.ts';
import type { MoveSide } from './move-sides.ts';

const STATE_SUFFIX = stateTopicOf('');

/** The old side of a topic; undefined if it has none. */
type SourceOf = (topic: string) => MoveSide | undefined | Promise<MoveSide | undefined>;

export class OpenMarks {
  readonly #topic: string;
  readonly #state: MoveSide;
  readonly #signal: AbortSignal;
  readonly #erases = new EraseMarks(erasedKeyHash);
  /** By the names of their notes. */
  readonly #cancels = new Map<string, CancelMark>();
  readonly #decisions = new Map<string, string>();
  #readTo: readonly number[] = [];

  /** @param topic  any topic that moves; only a state topic has marks */
  constructor(topic: string, state: MoveSide, signal: AbortSignal) {
    this.#topic = topic;
    this.#state = state;
    this.#signal = signal;
  }

  /** Reads only the state that is new since the last call. @returns why it cannot move yet; null if it can */
  async refusal(sourceOf: SourceOf): Promise<string | null> {
    if (!this.#topic.endsWith(STATE_SUFFIX)) return null;
    await this.#readMarks();
    const pipeline = this.#topic.slice(0, -STATE_SUFFIX.length);
    if (this.#decisions.size > 0) return unfinishedText(pipeline);
    for (const topic of new Set(this.#all.map((mark) => mark.topic))) {
      const source = await sourceOf(topic);
      if (source !== undefined && (await this.#coverUnread(pipeline, topic, source)))
        return `pipeline ${pipeline} has not skipped all cancelled or erased events of topic ${topic} yet, and would handle them after a move. Resume it and run events drain (or events forget, if it no longer reads that topic). Then move ${topic} and ${this.#topic} again`;
    }
    return null;
  }

  get #all(): readonly Pick<CancelMark, 'topic' | 'topicId' | 'ends'>[] {
    const erases = this.#erases.ends.map((mark) => ({ ...mark, ends: { [mark.partition]: mark.end } }));
    return [...this.#cancels.values(), ...erases];
  }

  async #readMarks(): Promise<void> {
    const ends = await this.#state.ends();
    for (const [partition, end] of ends.entries()) {
      for await (const piece of this.#state.scan(partition, this.#readTo[partition] ?? 0, end)) {
        this.#signal.throwIfAborted();
        for (const { record, offset, timeMs } of piece) {
          const note = readStoreEvent(eventOfRecord(record, { topic: this.#topic, partition, offset, timeMs }));
          if (note?.type !== 'note') continue;
          trackDecision(this.#decisions, note);
          if (!note.name.startsWith(CANCEL_NOTES.from)) this.#erases.apply(note);
          else if (note.text === null) this.#cancels.delete(note.name);
          else this.#cancels.set(note.name, parseMark(note.text));
        }
      }
    }
    this.#readTo = ends;
  }

  async #coverUnread(pipeline: string, topic: string, source: MoveSide): Promise<boolean> {
    const marks = this.#all.filter((mark) => mark.topic === topic && mark.topicId?.endsWith(source.id) !== false);
    // On Kafka, only some marks have the cluster in front of the id.
    const topicId = marks.find((mark) => mark.topicId?.includes('/'))?.topicId ?? source.id;
    const cancels = new CancelMarks();
    for (const mark of this.#cancels.values()) cancels.add(mark);
    const group = (await source.groups()).find((one) => one.group === pipeline);
    for (const [partition, end] of (await source.ends()).entries()) {
      const { offset: from = 0, ahead = [] } = group?.positions[partition] ?? {};
      const marked = marks.reduce((last, { ends }) => Math.max(last, ends[partition] ?? 0), 0);
      for await (const piece of source.scan(partition, from, Math.min(end, marked))) {
        this.#signal.throwIfAborted();
        for (const { record, offset, timeMs } of piece) {
          const event = eventOfRecord(record, { topic, partition, offset, timeMs });
          const delivery = { topic, topicId, partition, offset, key: keyOf(event), event };
          const isCovered = cancels.cover(delivery) || this.#erases.cover(delivery);
          if (isCovered && !ahead.some(([first, next]) => first <= offset && offset < next)) return true;
        }
      }
    }
    return false;
  }
}
