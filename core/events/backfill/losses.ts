/** Compares what a stream has read with what its inputs still have. A *loss* is a set of events that no backfill can read again. */

import { NOWHERE, type ReadRecord, type ReadSource, SOMEWHERE } from './read-record.ts';

/** Both ends belong to it. */
export type TimeSpan = readonly [fromMs: number, toMs: number];

export interface InputFacts {
  readonly topic: string;
  readonly topicId: string;
  /** By partition: the first offset that is left. */
  readonly starts: readonly number[];
  /** The ids of the topics that `events move` has copied into this one. Their offsets mean nothing here. */
  readonly copiedFrom: readonly string[];
  /** Whether it has lost its first events, also before a move, or has replaced another topic. */
  readonly isCut: boolean;
  /** If it is cut: the time of its oldest records suggests that it has all events from this event time on. A sender can mislead that. */
  readonly guessedWholeMs: number;
  /** Whether it is compacted, or has been. Null if its broker does not say. */
  readonly isCompacted: boolean | null;
  /** Whether a key's stored events may be in several partitions, which the steps read apart. */
  readonly hasGrown: boolean;
}

export interface Loss {
  readonly topic: string;
  /** The times of its events are among these. */
  readonly spans: readonly TimeSpan[];
  /** The steps and tables that have had some of them. */
  readonly steps: readonly string[];
  /** A clause for messages. */
  readonly cause: string;
}

/** @param inputs  those that the backfill reads */
export function lossesIn(records: readonly ReadRecord[], inputs: readonly InputFacts[]): readonly Loss[] {
  const sources = records.flatMap((record) => record.sources);
  return sources.flatMap((source) => {
    const { below, cause } = goneOf(source, inputs, sources);
    const spans = source.spans.flatMap(([fromMs, toMs, offset]) => (offset < below ? [[fromMs, toMs] as const] : []));
    const steps = source.steps.flatMap(([name, offset]) => (offset < below ? name : []));
    return spans.length === 0 ? [] : { topic: source.topic, spans, steps, cause };
  });
}

/** The offsets below which a source's events are gone. */
function goneOf({ topic, topicId, partition }: ReadSource, inputs: readonly InputFacts[], all: readonly ReadSource[]) {
  const input = inputs.find((one) => one.topic === topic);
  if (partition === NOWHERE) return { below: Infinity, cause: `topic ${topic} lacks a dead letter's edited event` };
  if (input === undefined) return { below: Infinity, cause: `it no longer reads topic ${topic}` };
  const isSame = (id: string): boolean => id === input.topicId || id === '';
  const isKnown = (id: string): boolean => isSame(id) || input.copiedFrom.includes(id);
  const cause = firstEventsGone(topic);
  if (partition === SOMEWHERE) {
    const isReplaced = all.some((one) => one.topic === topic && !isKnown(one.topicId));
    return { below: input.isCut || isReplaced ? Infinity : 0, cause };
  }
  if (!isKnown(topicId)) return { below: Infinity, cause: `topic ${topic} was created again` };
  if (!isSame(topicId)) return { below: input.isCut ? Infinity : 0, cause };
  return { below: input.starts[partition] ?? Infinity, cause };
}

export function firstEventsGone(topic: string): string {
  return `topic ${topic} no longer has its first events`;
}

export function overlaps(spans: readonly TimeSpan[], fromMs: number, toMs: number): boolean {
  return spans.some((span) => span[0] <= toMs && fromMs <= span[1]);
}

/** Ascending, and with a gap between any two. */
export function unionOf(spans: readonly TimeSpan[]): readonly TimeSpan[] {
  const union: TimeSpan[] = [];
  for (const span of spans.toSorted((one, other) => Number(one[0] > other[0]) - Number(one[0] < other[0]))) {
    const last = union.at(-1);
    if (last === undefined || last[1] + 1 < span[0]) union.push(span);
    else union[union.length - 1] = [last[0], Math.max(last[1], span[1])];
  }
  return union;
}

/** For a union. -Infinity if it is empty. */
export function endOf(spans: readonly TimeSpan[]): number {
  return spans.at(-1)?.[1] ?? -Infinity;
}
