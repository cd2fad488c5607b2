/**
 * Finds which events of a repeated publish the previous owner has already stored. It reads the end of the topic, so a publish
 * that is not repeated costs nothing, and the topic needs no `dedupeMs`.
 *
 * The read begins at the time of the first attempt. So it works only for `log` topics, and if the clock is not set back by more
 * than 2 s meanwhile.
 */

import { setTimeout as pause } from 'node:timers/promises';
import type { EventInit } from '../../../../core/events/envelope/envelope.ts';
import type { Partition } from '../../../events/topics.ts';
import { readPiece } from '../../../events/topics.ts';
import type { Runtime } from '../../assembly/runtime.ts';

/** Append times come from the wall clock, which may have been set back a little. */
const CLOCK_MARGIN_MS = 2000;
const READ_BYTES = 1 << 20;
const POLL_MS = 5;

/** @returns a function that drops the events stored since that time; null if the topic is not in the event log */
export async function missingSince(
  host: Runtime,
  topic: string,
  sinceMs: number,
): Promise<((events: readonly EventInit[]) => readonly EventInit[]) | null> {
  // The first attempt may have come before a rename, or after it.
  const names = [...new Set([topic, host.pipelines.currentTopic(topic)])];
  if (!names.every((name) => host.isInEventLog(name))) return null;
  const stored = new Set<string>();
  try {
    const log = await host.eventLog();
    const topics = await Promise.all(names.map((name) => log.openTopic(name)));
    const partitions = topics.flatMap((one) => one.partitions);
    await Promise.all(partitions.map((partition) => collect(partition, sinceMs - CLOCK_MARGIN_MS, stored)));
  } catch {
    // The topic is missing, damaged or closing, so the outcome stays unknown.
    return null;
  }
  return (events) => events.filter((event) => !stored.has(identityOf(event)));
}

async function collect(partition: Partition, sinceMs: number, stored: Set<string>): Promise<void> {
  const end = (await partition.writtenEnd()) ?? 0;
  // A transaction of the previous owner hides the events after it until it is decided.
  while (((await partition.latestEnd()) ?? end) < end) await pause(POLL_MS);
  for (let from = (await partition.offsetAt(sinceMs)) ?? end; from < end && !partition.isClosed;) {
    const piece = await readPiece(partition, { from, bytesMax: READ_BYTES }, (logged) => identityOf(logged.event()));
    for (const identity of piece.events) stored.add(identity);
    from = piece.next;
  }
  if (partition.isClosed) throw new Error(`topic ${partition.topic} was closed`);
}

/** A program may use one id for several publishes, and for several events of one. */
function identityOf({ source = '/api', id, time, type, partitionkey, eventpart }: EventInit): string {
  // A topic stores its keys as UTF-8, which replaces half of a surrogate pair.
  const key = Buffer.from(String(partitionkey)).toString();
  return JSON.stringify([source, id, time, type, key, eventpart]);
}
