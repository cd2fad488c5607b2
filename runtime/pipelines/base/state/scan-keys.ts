/** Reads a state topic for a caller that needs the keys of all records, and the data of few. */

import type { CloudEvent } from '../../../../core/events/envelope/envelope.ts';
import { UnreadRecord } from '../../../../core/events/records/unread-record.ts';
import type { KeyedRecord } from '../../../../core/events/state/state-keys.ts';
import type { CompletePropagator } from '../plugins/complete-propagator.ts';

/** @param from  by partition, an offset before which the caller needs nothing */
export async function* scanKeys(
  propagator: CompletePropagator,
  signal: AbortSignal,
  from: readonly number[] = [],
): AsyncGenerator<readonly KeyedRecord[]> {
  const [scanUnread, count] = [propagator.scanUnread(), propagator.partitionCount()];
  if (scanUnread === null || count === null) {
    for await (const events of propagator.scan(signal)) yield events.map(keyed);
    return;
  }
  for (let partition = 0; partition < count; partition += 1)
    for await (const { records, place } of scanUnread(partition, from[partition] ?? 0, signal)) {
      const unread: KeyedRecord[] = [];
      for (let one = records.next(); one !== null; one = records.next()) unread.push(new UnreadRecord(one, place));
      yield unread;
    }
}

function keyed(event: CloudEvent): KeyedRecord {
  return { key: event.partitionkey ?? '', hasData: event.data !== undefined, event };
}
