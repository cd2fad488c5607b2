/**
 * Decoders for the encodings of the WHATWG Encoding Standard. Node.js's own `TextDecoder` is right for Unicode, but wrong for thousands
 * of pairs of bytes in EUC-KR and Big5. So legacy encodings go to `@exodus/bytes`, which takes 20 ms to load on each thread that needs it.
 */

import { createRequire } from 'node:module';

const UNICODE = /^utf(-?8|-16le|-16be)$/i;

let library: typeof import('@exodus/bytes/encoding.js') | undefined;

/** @throws RangeError for an unknown encoding */
export function decoderOf(encoding = 'utf-8', options: { readonly fatal?: boolean } = {}) {
  if (UNICODE.test(encoding)) return new TextDecoder(encoding, options);
  library ??= createRequire(import.meta.url)('@exodus/bytes/encoding.js') as NonNullable<typeof library>;
  return new library.TextDecoder(encoding, options);
}
