/**
 * The WHATWG Encoding Standard, as `@exodus/bytes` implements it. Node.js's own `TextDecoder` misreads Windows-1252 in some versions,
 * and does not say which encoding a byte order mark names.
 *
 * The build copies the library into this module (`runtime/build/inlined-library.ts`).
 */

export { getBOMEncoding, legacyHookDecode, TextDecoder } from '@exodus/bytes/encoding.js';
