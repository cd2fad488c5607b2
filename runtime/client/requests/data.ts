/**
 * The data that you can write to a znode: bytes, a string (sent as UTF-8), or null, which differs from empty data.
 */

import { EnsembleError } from '../../../core/kit/errors.ts';

export type Data = Uint8Array | string | null;

/** @throws EnsembleError BAD_ARGUMENTS for anything else: programs without types pass numbers and objects */
export function toBytes(data: Data): Uint8Array | null {
  if (typeof data === 'string') return Buffer.from(data, 'utf8');
  // Bytes from another realm, as in Jest, are not instances of this realm's Uint8Array.
  if (data === null || ArrayBuffer.isView(data)) return data;
  throw new EnsembleError('BAD_ARGUMENTS', null, `data must be bytes, a string or null, not ${typeof data}`);
}
