/** The key of a record in `<pipeline>.state` says what the record is. Reading only that is several times faster than decoding it. */

import type { CloudEvent, EventInit } from '../envelope/envelope.ts';
import { STATE_TYPE } from '../envelope/short-entry.ts';
import { storeTypeOf } from './record-format.ts';

/** A record of that topic. Its event may be decoded only on demand. */
export interface KeyedRecord {
  /** Empty if it has none. */
  readonly key: string;
  /** False: it deletes its key. */
  readonly hasData: boolean;
  readonly event: CloudEvent;
}

/** The record's event without its data. Null if it belongs neither to an operator nor to the store of keys. */
export function eventOfStateKey(partitionkey: string): EventInit | null {
  const type = partitionkey.startsWith('[') ? STATE_TYPE : storeTypeOf(partitionkey);
  return type === undefined ? null : { type, partitionkey };
}
