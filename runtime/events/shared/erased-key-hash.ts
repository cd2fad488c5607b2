/** The hash by which the marks of an erase name their keys. It is stored, so it must not change. */

import { createHash } from 'node:crypto';

export function erasedKeyHash(text: string): string {
  return createHash('sha256').update(text).digest().toString('base64', 0, 12);
}
