/** Reads the errors of `node:sqlite`. */

import { propertiesOf } from '../../../core/kit/properties.ts';

/** SQLite's primary result code; null for another error. */
export function resultCodeOf(error: unknown): number | null {
  const { errcode } = propertiesOf(error);
  return typeof errcode === 'number' ? errcode & 0xff : null;
}
