/** The hash by which the marks of an erase name their keys. It is stored, so it must not change. */

import { hash } from 'node:crypto';

export function erasedKeyHash(text: string): string {
  return hash('sha256', text, 'buffer').toString('base64', 0, 12);
}
