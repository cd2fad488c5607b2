/**
 * Release 0.1.2 stored a copy of a merging stream's inputs in the topic `<name>.merged`, and the steps read that. Up to 0.1.4, a
 * stream still did so if something needed the copy.
 *
 * What the steps have left there is read before the inputs, and then the topic is deleted. Until then, the checkpoint lists it like an
 * input, so each of its events counts once through a crash.
 */

import { COPY_ID, offsetInCopy, placeInCopy } from '../../../core/compat/merged-copies.ts';
import type { Delivery } from '../../../core/events/contracts.ts';
import { type InputPosition, type MergePosition, placesOf } from '../../../core/events/groups/merge-position.ts';
import { isSettled } from '../../../core/events/groups/offset-tracker.ts';
import { InputColumns } from '../../../core/events/time/input-columns.ts';
import { messageOf } from '../../../core/kit/errors.ts';
import type { Seams } from '../../events/shared/seams.ts';
import { raceAbort } from '../../kit/race-abort.ts';
import { retry } from '../../kit/retry.ts';
import type { PipelineConfig } from '../../pipelines/base/config/pipeline-config.ts';
import type { Reading } from './input-reader.ts';
import type { FoundPosition } from './stored-position.ts';

/** The stored topic, whether or not it exists. */
export interface StoredCopy {
  /** Visits what the pipeline's group has not settled, in the order of time. */
  readUnsettled(visit: (deliveries: readonly Delivery[]) => Promise<void>): Promise<void>;
  delete(): Promise<void>;
}

export interface CopyServices {
  readonly seams: Seams;
  readonly closing: AbortSignal;
  /** Absent if nothing was stored before. */
  readonly storedCopy?: ((config: PipelineConfig) => Promise<StoredCopy>) | undefined;
}

function withPlace({ merged, seen }: MergePosition, place: InputPosition | null): MergePosition {
  return { merged: merged.filter(({ topicId }) => topicId !== COPY_ID).concat(place ?? []), seen };
}

function copyIn({ merged }: MergePosition) {
  return merged.find(({ topicId }) => topicId === COPY_ID);
}

/** Only a merge that has stored its events has written a checkpoint without a count. */
export function hasFilledCopy(found: FoundPosition): boolean {
  return found.count === undefined && found.merged.length > 0;
}

/** Whether the steps may have events left in the copy. */
export function needsCopy(found: FoundPosition): boolean {
  return hasFilledCopy(found) || copyIn(found) !== undefined;
}

/** Where a reading begins. */
export function withCopy(found: FoundPosition, topic: string): MergePosition {
  return hasFilledCopy(found) ? withPlace(found, placeInCopy(topic, [0])) : found;
}

/** A reprocess reads the inputs again, so the copy only has to be deleted. */
export function skippingCopy(found: FoundPosition, topic: string): MergePosition {
  return needsCopy(found) ? withPlace(found, placeInCopy(topic)) : found;
}

/** Gives the steps what they have left in the copy, and deletes that once they have settled it. Each part can be repeated. */
export async function drainCopy(reading: Reading, config: PipelineConfig, services: CopyServices): Promise<void> {
  const { seams, closing, storedCopy } = services;
  const { ledger } = reading;
  if (copyIn(ledger.read) === undefined) return;
  const until = async (holds: () => boolean): Promise<void> => {
    while (!holds())
      await raceAbort(new Promise<void>((resolve) => (reading.onRoom = reading.onDrained = resolve)), closing);
  };
  const take = async (deliveries: readonly Delivery[]): Promise<void> => {
    await until(() => !reading.isFull);
    addUnread(reading, deliveries);
  };
  let hasWarned = false;
  const onFailure = (error: unknown): void => {
    if (!hasWarned) seams.log.warn(`it waits for topic ${config.topic}: ${messageOf(error)}`);
    hasWarned = true;
  };
  const copy = await storedCopy?.(config);
  await retry(async () => copy?.readUnsettled(take), { time: seams, signal: closing, passes: () => true, onFailure });
  await until(() => ledger.open === 0);
  await reading.stored.save();
  await deleteCopy(config.topic, async () => copy?.delete(), seams.log);
  closing.throwIfAborted();
  reading.add(InputColumns.of([]), withPlace(ledger.read, null));
}

function addUnread(reading: Reading, deliveries: readonly Delivery[]): void {
  const { read } = reading.ledger;
  const own = copyIn(read);
  if (own === undefined) return;
  const places = placesOf(own);
  const isUnread = ({ partition, offset }: Delivery): boolean =>
    offset >= offsetInCopy(own, partition) && !isSettled(places[partition] ?? { offset: 0, ahead: [] }, offset);
  const unread = deliveries.filter(isUnread);
  if (unread.length === 0) return;
  const offsets = [...own.offsets];
  for (const { partition, offset } of unread) offsets[partition] = offset + 1;
  const events = unread.map((stored) => ({ topic: own.topic, topicId: COPY_ID, partition: stored.partition, stored }));
  reading.add(
    InputColumns.of(events),
    withPlace(read, { ...own, offsets: Array.from(offsets, (offset) => offset ?? 0) }),
  );
}

/** Kafka may never allow it, so nothing waits for that. */
export async function deleteCopy(
  topic: string,
  remove: () => Promise<void>,
  log: Pick<Seams['log'], 'info' | 'warn'>,
): Promise<void> {
  const why = 'a stream stores no copy of its events any more';
  try {
    await remove();
    log.info(`${why}, so topic ${topic} is deleted`);
  } catch (error) {
    log.warn(`${why}, but cannot delete topic ${topic}, so delete that yourself: ${messageOf(error)}`);
  }
}
