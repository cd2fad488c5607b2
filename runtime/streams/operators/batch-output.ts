/** What one batch or tick has produced so far. */

import type { Delivery, EmittedEvent } from '../../../core/events/contracts.ts';
import type { KeptBatch, RoomCheck } from '../../../core/events/operators/kept-batch.ts';
import type { PartitionState } from '../../../core/events/operators/partition-state.ts';
import type { KeptChanges } from '../../../core/events/results/kept-changes.ts';
import type { Reply } from '../../../core/events/results/reply.ts';
import { OperatorError, type OperatorLink, type PlacedDiscard } from '../../../core/hooks/operator-host.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { PlacedResult, SetAsideValue } from './bad-results.ts';
import type { NotedResults } from './refused-results.ts';

/** Of a key in a message. Its length may be the fault. */
const KEY_CHARS_MAX = 200;

export interface BatchOutput {
  readonly discards: PlacedDiscard[];
  /** The events that are applied or given up. Those of a stream may be ranges. */
  readonly events: Delivery[];
  readonly inputs: number[];
  readonly stepCounts: number[];
  withoutRow: number;
  /** The events that led to a discard, as `partition/offset`. */
  readonly unhandled: Set<string>;
  readonly states: Map<number, PartitionState>;
  /** In all of those states. */
  changedKeys: number;
  /** The memory that a stream's outputs take. Each has its own copy of its value, such as a total. */
  bytes: number;
  readonly emitted: EmittedEvent[];
  /** Null until a step keeps a value. */
  kept: KeptBatch | null;
  /** Events for the handler. */
  readonly passed: Delivery[];
  /** For requests that no operator output carries on. */
  readonly replies: Reply[];
  readonly badResults: PlacedResult[];
  /** The discards that become dead letters. */
  readonly setAside: SetAsideValue[];
  readonly results: NotedResults | undefined;
  hasMoreDue: boolean;
  /** See `OperatorBatch`. */
  inputTimes?: Float64Array | undefined;
}

export function emptyOutput(results?: NotedResults): BatchOutput {
  return {
    results,
    states: new Map(),
    changedKeys: 0,
    bytes: 0,
    emitted: [],
    kept: null,
    passed: [],
    replies: [],
    badResults: [],
    setAside: [],
    hasMoreDue: false,
    discards: [],
    events: [],
    inputs: [],
    stepCounts: [],
    withoutRow: 0,
    unhandled: new Set(),
  };
}

/** Its outputs and changed keys, which `changesMax` bounds. */
export function sizeOf({ changedKeys, emitted, kept, passed, discards, badResults }: BatchOutput): number {
  return changedKeys + (kept?.records ?? 0) + emitted.length + passed.length + discards.length + badResults.length;
}

/** See `KeptBatch.encode`. A value that cannot be kept fails alone. */
export function encodeKept(
  { kept, badResults }: BatchOutput,
  check: RoomCheck | null,
  { links: [link], topic }: { readonly links: readonly OperatorLink[]; readonly topic: string },
): KeptChanges | undefined {
  if (kept === null || link === undefined) return undefined;
  const changes = kept.encode(check, topic);
  for (const { event, error, partition, offset, kept: value } of kept.failed) {
    const place = `step ${value.table || 'keep'}, key ${JSON.stringify(value.key.slice(0, KEY_CHARS_MAX))}`;
    const cause = new Error(`${place}: its value cannot be kept: ${messageOf(error)}`, { cause: error });
    badResults.push({ partition, offset, event, at: null, error: new OperatorError(link, cause) });
  }
  return changes;
}
