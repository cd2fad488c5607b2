/**
 * Derives the ids of emitted events from what has caused them (E180), so that they are the same when the work runs again.
 *
 *     cause                      is identified by
 *     a published event          its position. Senders may use an id twice
 *     an emitted event           its derived id. After a restore, it comes again at another offset
 *     a timer                    the call that has set it, and its name. Set again, it has another time
 *     a task's outcome           the task's id
 *     anything else              its id and content
 *
 * The id is a hash with a check of its topic, so the id alone shows that it is derived. That costs two hashes for an emitted
 * event, and 29 bytes for a timer.
 */

import { hash } from 'node:crypto';
import type { Delivery, EmittedEvent } from '../../../../core/events/contracts.ts';
import { RECORD } from '../../../../core/events/envelope/carried-record.ts';
import { emitIdOf, HASH_DIGITS, isEmitId, makeEmitId } from '../../../../core/events/envelope/emit-id.ts';
import type { CloudEvent, EventInit } from '../../../../core/events/envelope/envelope.ts';
import { type NumberedEvent, PartCounter } from '../../../../core/events/envelope/shared-ids.ts';
import { isFiring, parseKeyRecord, timerIn } from '../../../../core/events/state/key-record.ts';
import { isOutcome } from '../../../../core/events/tasks/task-record.ts';

/** A short string that is the same for the same parts, and differs for all others. */
export function deriveId(...parts: readonly unknown[]): string {
  return hash('sha256', JSON.stringify(parts)).slice(0, HASH_DIGITS);
}

/** @param record  of the delivery's key, before the call */
export function causeOf(delivery: Delivery, record: string | null): string {
  const { topic, outputIndex = 0, key, event } = delivery;
  const { topicId, partition, offset } = delivery.origin ?? delivery;
  const { source, id, time } = event;
  if (offset >= 0) {
    const emitId = emitIdOf(event, topic);
    if (emitId !== null) return outputIndex === 0 ? emitId.slice(0, HASH_DIGITS) : deriveId(emitId, outputIndex);
    return deriveId(topic, topicId, partition, offset, outputIndex, source, id, time);
  }
  if (isOutcome(delivery)) return deriveId(id);
  const timer = isFiring(delivery) ? timerIn(event) : null;
  if (timer === null)
    return deriveId(topic, partition, outputIndex, key, source, id, time, event.type, textOf(event.data));
  return deriveId(key, timer.name, parseKeyRecord(record).setBy?.get(timer.name)?.[0] ?? timer.atMs);
}

interface Emitter {
  /** The name under which it is stored. */
  readonly pipeline: string;
  /** See `StepContext`. */
  readonly round?: string | undefined;
  readonly cause: () => string;
}

function seedOf({ pipeline, round }: Emitter): string {
  return round === undefined ? pipeline : `${pipeline}~${round}`;
}

/** An id depends neither on an event's data, which may hold a time, nor on the other kinds of events in the result. */
export function withDerivedIds(emitted: readonly EmittedEvent[], emitter: Emitter): readonly NumberedEvent[] {
  const { pipeline, cause } = emitter;
  const counts = new Map<string, number>();
  const parts = emitted.length > 1 ? new PartCounter() : null;
  let ofCall: string | undefined;
  return emitted.map(({ topic, event, idFrom }) => {
    const attribute = attributeFor(event);
    const part = attribute === 'id' ? undefined : (parts?.next(topic, event) ?? 1);
    if (attribute === null) return { topic, event, part };
    ofCall ??= cause();
    const kind = JSON.stringify([idFrom ?? [ofCall], topic, event.type, String(event.partitionkey)]);
    const count = (counts.get(kind) ?? 0) + 1;
    counts.set(kind, count);
    const id = makeEmitId(deriveId(seedOf(emitter), kind, count), {
      topic,
      ownId: event.id,
      source: event.source ?? `/pipelines/${pipeline}`,
    });
    // A copy of an emitted event must not keep the identity of its original.
    const { emitid: _, ...copy } = event;
    return { topic, event: { ...(isEmitId(event.emitid) ? copy : event), [attribute]: id }, part };
  });
}

/** An operator's copy of an emitted event gets an identity of its own, because the operator may make many, now or later. */
export function withOwnIdentity(event: CloudEvent, topic: string, emitter: Emitter): CloudEvent {
  const { id, source, emitid = id } = event;
  if (!isEmitId(emitid)) return event;
  return { ...event, emitid: makeEmitId(deriveId(seedOf(emitter), emitter.cause()), { topic, source, ownId: id }) };
}

/** Null: the event is another program's, and is passed on as it came. */
function attributeFor(event: EventInit): 'id' | 'emitid' | null {
  if (!('id' in event)) return 'id';
  if (event.emitid !== undefined) return isEmitId(event.emitid) ? 'emitid' : null;
  return isEmitId(event.id) || (event.source === undefined && !(RECORD in event)) ? 'emitid' : null;
}

/** The handler may have put anything into its event's data. */
function textOf(data: unknown): string | undefined {
  try {
    return JSON.stringify(data);
  } catch {
    return undefined;
  }
}
