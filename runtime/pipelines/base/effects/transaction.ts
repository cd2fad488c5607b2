/**
 * The propagators' part of a transaction: events to publish and offsets to commit, as operations on znodes.
 *
 * `openPart` lets every topic prepare its events and the subscription its offsets, and joins the results.
 * Topics are prepared in the order of their names, so that two pipelines that emit to the same two topics never
 * wait for each other. A state topic of the event log waits for nothing, so it goes beside them, and shares a sync with the first.
 * If one fails, the others are aborted.
 */

import type { Delivery } from '../../../../core/events/contracts.ts';
import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { eventRecords, type OwnRecords } from '../../../../core/events/records/own-records.ts';
import { FencedError } from '../../../../core/events/results/failure.ts';
import type { ZnodeOp } from '../../../../core/events/results/znode-op.ts';
import type { TransactionPart } from '../../../../core/hooks/steps.ts';
import { raceAbort } from '../../../kit/race-abort.ts';
import type { CompleteSubscription } from '../plugins/complete-propagator.ts';

/** A topic whose propagator can prepare. */
interface PreparingTopic {
  readonly name: string;
  /** The maximum number of events per transaction. */
  readonly batchMax: number;
  prepare(events: readonly CloudEvent[], signal: AbortSignal): Promise<TransactionPart>;
  readonly canAppend?: boolean;
  /** @internal */
  append?(lists: readonly OwnRecords[]): Promise<void> | null;
  prepareOwn?(lists: readonly OwnRecords[], signal: AbortSignal): Promise<TransactionPart> | null;
}

export interface TopicEvents {
  readonly topic: PreparingTopic;
  readonly events: readonly CloudEvent[];
  /** The same, in a form that a batch takes without the events. */
  readonly records?: OwnRecords;
}

/** What a transaction publishes and settles. */
export interface TopicWrites {
  readonly publishes: readonly TopicEvents[];
  /** Deliveries to settle. Empty if the subscription has no `progress`. */
  readonly settles: readonly Delivery[];
  /** Partitions that must not have moved, even if none of their deliveries is settled. Default: none. */
  readonly guards?: readonly number[];
  /**
   * Called once the offsets are held. Returning false fences the transaction. A guard alone would miss a partition that
   * was revoked and then reassigned. Default: true.
   */
  readonly isCurrent?: () => boolean;
}

export const NO_WRITES: TopicWrites = Object.freeze({ publishes: [], settles: [] });

interface PartRequest {
  readonly writes: TopicWrites;
  readonly subscription: CompleteSubscription | null;
  /** An op that fails once another process may do the same work; throws a FencedError when that is known. Default: none. */
  readonly fence?: (() => ZnodeOp) | null;
  readonly signal: AbortSignal;
}

/** @throws FencedError for a duplicate delivery, or a lost hold; any error of the propagators. Nothing stays prepared then */
export async function openPart({ writes, subscription, fence = null, signal }: PartRequest): Promise<TransactionPart> {
  const parts: TransactionPart[] = fence === null ? [] : [{ ops: [fence()], committed() {}, aborted() {} }];
  const { publishes, settles, guards = [], isCurrent } = writes;
  rejectDuplicates(settles);
  try {
    const { state = [], others = [] } = Object.groupBy(publishes, (one) =>
      isState(one, subscription) ? 'state' : 'others',
    );
    const stateTopic = state[0]?.topic;
    // A transaction has position notes too, in case the ensemble loses its offsets.
    const held = stateTopic && (await subscription?.positions?.hold(settles, guards));
    if (held) parts.push(held);
    const prepareOthers = async (): Promise<void> => {
      for (const { topic, events } of byTopic(others)) parts.push(await topic.prepare(events, signal));
    };
    const prepareState = async (): Promise<void> => {
      if (!stateTopic || !held) return;
      const notes = held.notes();
      const direct = stateTopic.prepareOwn?.(withNotes(notes, state), signal);
      const events = () => [...notes.events(), ...state.flatMap((one) => one.events)];
      parts.push(await (direct ?? stateTopic.prepare(events(), signal)));
    };
    const outcomes = await Promise.allSettled([prepareOthers(), prepareState()]);
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    if (!held && settles.length + guards.length > 0 && subscription?.isTransactional === true) {
      parts.push(await subscription.progress(settles, guards));
    }
    if (isCurrent?.() === false) throw new FencedError('a partition has moved');
    return joinParts(parts);
  } catch (error) {
    joinParts(parts).aborted();
    throw error;
  }
}

/** Whether the subscription's positions can be committed together with these events. */
export function isState({ topic }: TopicEvents, subscription: CompleteSubscription | null): boolean {
  return topic.name === subscription?.positions?.stateTopic && topic.canAppend === true;
}

/**
 * Commits writes to the state topic alone as one batch. Throws like `openPart`. After the signal's reason, the outcome is unknown.
 * @returns false, with nothing written, if they cannot be one batch
 */
export async function commitBatch({ writes, subscription, signal }: PartRequest): Promise<boolean> {
  const { publishes, settles, guards = [], isCurrent } = writes;
  const state = publishes[0]?.topic;
  if (state === undefined || subscription?.positions == null) return false;
  rejectDuplicates(settles);
  const held = await subscription.positions.hold(settles, guards);
  try {
    signal.throwIfAborted();
    if (isCurrent?.() === false) throw new FencedError('a partition has moved');
    const committing = held.commitBy(() => state.append?.(withNotes(held.notes(), publishes)) ?? null);
    if (committing !== null) await raceAbort(committing, signal);
    return committing !== null;
  } finally {
    held.aborted();
  }
}

/** Notes come first: a store of keys recognizes its topic by the last record, and an erase has to be able to remove that. */
function withNotes(notes: OwnRecords, state: readonly TopicEvents[]): readonly OwnRecords[] {
  const lists = [notes];
  for (const one of state) lists.push(one.records ?? eventRecords(one.events));
  return lists;
}

/** Both lists, the part's first. Both may create the same missing parents, so duplicates are removed. */
export function joinOps(part: readonly ZnodeOp[], plan: readonly ZnodeOp[]): readonly ZnodeOp[] {
  if (part.length === 0) return plan;
  const created = new Set(part.flatMap(({ type, path }) => (type === 'create' ? [path] : [])));
  return [...part, ...plan.filter(({ type, path }) => type !== 'create' || !created.has(path))];
}

/** If a delivery came again while its first copy was in progress, one transaction with both would apply its effects twice. */
function rejectDuplicates(settles: readonly Delivery[]): void {
  if (isAscending(settles)) return;
  const seen = new Map<number, Set<number>>();
  for (const { partition, offset } of settles) {
    const offsets = seen.get(partition);
    if (offsets === undefined) seen.set(partition, new Set([offset]));
    else if (offsets.has(offset)) throw new FencedError(`event ${partition}/${offset} was delivered twice`);
    else offsets.add(offset);
  }
}

function isAscending(deliveries: readonly Delivery[]): boolean {
  const lastOffsets: number[] = [];
  for (const { partition, offset } of deliveries) {
    if (offset <= (lastOffsets[partition] ?? -Infinity)) return false;
    lastOffsets[partition] = offset;
  }
  return true;
}

function byTopic(publishes: readonly TopicEvents[]): readonly TopicEvents[] {
  const gathered = new Map<string, { readonly topic: PreparingTopic; readonly events: CloudEvent[] }>();
  for (const { topic, events } of publishes) {
    const known = gathered.get(topic.name);
    if (known === undefined) gathered.set(topic.name, { topic, events: [...events] });
    else for (const event of events) known.events.push(event);
  }
  return [...gathered.values()].sort((a, b) => (a.topic.name < b.topic.name ? -1 : 1));
}

function joinParts(parts: readonly TransactionPart[]): TransactionPart {
  return {
    ops: parts.flatMap(({ ops }) => ops),
    committed: () => {
      for (const part of parts) part.committed();
    },
    aborted: () => {
      for (const part of parts) part.aborted();
    },
  };
}
