/** Keeps a table's record of what it has read (core/events/backfill/read-record.ts). Most events only look at it. */

import type { CloudEvent, OperatorScope } from 'threadkeeper/plugin';
import {
  NOWHERE,
  READ_ENTRY,
  type ReadRecord,
  type ReadSource,
  type ReadSpan,
  readRecordIn,
  SOMEWHERE,
  sourceIn,
  spanAt,
  withEvent,
} from '../../core/events/backfill/read-record.ts';
import { eventTimeMs, newestMsIn } from '../../core/events/operators/event-clock.ts';
import type { StateTable } from '../../core/events/operators/state-table.ts';
import { isEditOfEvent } from '../../core/events/results/event-edits.ts';
import type { Graph } from './graph.ts';

interface KnownSpan {
  readonly record: ReadRecord;
  /** As its subscription names it. */
  readonly topicId: string | undefined;
  /** Its offset is one from which on the source has all steps. */
  readonly span: ReadSpan;
}

export class ReadNotes {
  /** By topic: the steps with state and the tables that its events reach. */
  readonly #reached: ReadonlyMap<string, readonly string[]>;
  /** For a source's list of steps: the offset from which on it has all of those. */
  readonly #completeFrom = new WeakMap<ReadSource['steps'], number>();

  /** By topic and partition: the span that has covered its last event. It usually covers the next one too. */
  readonly #lastSpans: ReadonlyMap<string, (KnownSpan | undefined)[]>;

  constructor(graph: Graph) {
    this.#reached = new Map(graph.inputs.map((topic) => [topic, reachedFrom(graph, topic)]));
    this.#lastSpans = new Map(graph.inputs.map((topic) => [topic, []]));
  }

  /** For a table without a record. Call it before an event moves the clock, which would otherwise look like that of an older state. */
  begin({ state }: OperatorScope): void {
    state.put(READ_ENTRY, readRecordIn(undefined, newestMsIn(state as StateTable)));
  }

  /** For a value that all steps get. @param record  the table's */
  note(record: ReadRecord, topic: string, timeMs: number, scope: OperatorScope): void {
    const { place } = scope;
    const last = place && this.#lastSpans.get(topic)?.[place.partition];
    if (last?.record !== record || scope.topic !== topic) return this.#add(record, topic, timeMs, scope);
    const { span } = last;
    const isInSpan =
      last.topicId === place?.topicId && timeMs >= span[0] && timeMs <= span[1] && (place?.offset ?? -1) >= span[2];
    if (!isInSpan) this.#add(record, topic, timeMs, scope);
  }

  #add(record: ReadRecord, topic: string, timeMs: number, scope: OperatorScope): void {
    const place = placeOf(topic, scope);
    const source = sourceIn(record, place);
    const span = source && spanAt(source, timeMs);
    if (source !== undefined && span !== undefined) {
      const offset = Math.max(span[2], this.#completeOffsetOf(source));
      const { topicId } = scope.place ?? {};
      const spans = this.#lastSpans.get(topic);
      if (place.partition >= 0 && spans !== undefined)
        spans[place.partition] = { record, topicId, span: [span[0], span[1], offset] };
      if (place.offset >= offset) return;
    }
    const next = withEvent(record, { ...place, timeMs, steps: this.#reached.get(topic) ?? [] });
    scope.state.put(READ_ENTRY, next);
  }

  /**
   * For a dead letter that only some steps get. Its stored event is noted already, and has counted in the others.
   * @param timeMs  null for the event's
   */
  noteIfEdited(event: CloudEvent, timeMs: number | null, { state, nowMs }: OperatorScope): void {
    if (event.redriveedit === undefined) return;
    // The stream remembers the edit of an event, and not that of a result (event-edits.ts).
    const edit = {
      topicId: '',
      partition: isEditOfEvent(event) ? SOMEWHERE : NOWHERE,
      offset: 0,
      timeMs: timeMs ?? eventTimeMs(event, nowMs),
    };
    for (const [topic, steps] of this.#reached)
      state.put(READ_ENTRY, withEvent(state.get(READ_ENTRY) as ReadRecord, { ...edit, topic, steps }));
  }

  #completeOffsetOf({ topic, steps }: ReadSource): number {
    let from = this.#completeFrom.get(steps);
    if (from === undefined) {
      const offsets = new Map(steps);
      from = Math.max(0, ...(this.#reached.get(topic) ?? []).map((name) => offsets.get(name) ?? Infinity));
      this.#completeFrom.set(steps, from);
    }
    return from;
  }
}

function placeOf(topic: string, { place, topic: delivered }: OperatorScope) {
  const { topicId = '', partition = 0, offset = -1 } = place ?? {};
  if (offset < 0 || delivered !== topic) return { topic, topicId: '', partition: SOMEWHERE, offset: 0 };
  // On Kafka, a subscription puts the cluster before the topic's id.
  return { topic, topicId: topicId.slice(topicId.lastIndexOf('/') + 1), partition, offset };
}

function reachedFrom({ nodes, sources }: Graph, topic: string): readonly string[] {
  const reached = new Set(sources.flatMap(({ at, plan }) => (plan.topic === topic ? at : [])));
  for (const position of reached) for (const { at } of nodes[position]?.consumers ?? []) reached.add(at);
  return nodes.flatMap(({ at, name, plan }) => (reached.has(at) && (plan.hasState || plan.table) ? name : []));
}
