/** When an erase has last covered a stream without leaving digests of its keys. A backfill that starts by itself must not bring such a key back (E796). */

import { propertiesOf } from '../../kit/properties.ts';

export function erasedPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/erased`;
}

/** The same for the upgrade. Erases before it have left no note, and no list of the keys to skip on Kafka. */
export function unnotedErasesPath(storedName: string): string {
  return `/threadkeeper/pipelines/${storedName}/unnoted-erases`;
}

/** In wall time. Null if none has. */
export function erasedMsIn(json: unknown): number | null {
  const { atMs } = propertiesOf(json);
  return typeof atMs === 'number' ? atMs : null;
}
