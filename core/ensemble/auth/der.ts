/**
 * Reads DER (ITU-T X.690), the encoding of certificates: nested values of tag, length and content. Only what is needed
 * to find a name in a certificate; numbers and dates stay bytes.
 */

export class DerError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'DerError';
  }
}

export interface DerValue {
  readonly tag: number;
  readonly content: Uint8Array;
  /** Tag, length and content. */
  readonly encoded: Uint8Array;
}

export const DerTag = {
  objectIdentifier: 0x06,
  utf8String: 0x0c,
  printableString: 0x13,
  t61String: 0x14,
  ia5String: 0x16,
  generalString: 0x1b,
  bmpString: 0x1e,
  sequence: 0x30,
  set: 0x31,
} as const;

/** Certificates are short. */
const LENGTH_BYTES_MAX = 4;

/** Splits `bytes` into values. @throws DerError if the last one is incomplete */
export function readDerValues(bytes: Uint8Array): DerValue[] {
  const values: DerValue[] = [];
  for (let at = 0; at < bytes.length;) {
    const value = readDerValue(bytes, at);
    values.push(value);
    at += value.encoded.length;
  }
  return values;
}

/** @throws DerError if there is no complete value at `start` */
export function readDerValue(bytes: Uint8Array, start = 0): DerValue {
  const tag = byteAt(bytes, start);
  if ((tag & 0x1f) === 0x1f) throw new DerError('tags of more than one byte are not supported');
  const first = byteAt(bytes, start + 1);
  let contentAt = start + 2;
  let length = first;
  if (first >= 0x80) {
    const count = first & 0x7f;
    if (count === 0 || count > LENGTH_BYTES_MAX)
      throw new DerError(`a length field of ${count} bytes is not supported`);
    length = 0;
    for (let index = 0; index < count; index++) length = length * 256 + byteAt(bytes, contentAt++);
  }
  const end = contentAt + length;
  if (end > bytes.length) throw new DerError(`a value claims ${length} bytes, ${bytes.length - contentAt} are left`);
  return { tag, content: bytes.subarray(contentAt, end), encoded: bytes.subarray(start, end) };
}

/**
 * The values inside a constructed one. @throws DerError if the tag differs, or the content is not a sequence of values
 */
export function readDerMembers(value: DerValue | undefined, tag: number): DerValue[] {
  if (value?.tag !== tag) throw new DerError(`expected tag ${tag}, found ${value?.tag ?? 'nothing'}`);
  return readDerValues(value.content);
}

/** In dotted form, `1.2.840.113549…`. @throws DerError if it is incomplete */
export function readObjectIdentifier(value: DerValue | undefined): string {
  if (value?.tag !== DerTag.objectIdentifier) throw new DerError('expected an object identifier');
  const arcs: number[] = [];
  let arc = 0;
  let isComplete = true;
  for (const byte of value.content) {
    // Multiplied, not shifted: an arc may have more than 31 bits.
    arc = arc * 128 + (byte & 0x7f);
    isComplete = byte < 0x80;
    if (!isComplete) continue;
    if (arcs.length > 0) arcs.push(arc);
    else arcs.push(Math.min(Math.floor(arc / 40), 2), arc - 40 * Math.min(Math.floor(arc / 40), 2));
    arc = 0;
  }
  if (!isComplete || arcs.length === 0) throw new DerError('an object identifier is incomplete');
  return arcs.join('.');
}

function byteAt(bytes: Uint8Array, at: number): number {
  const byte = bytes[at];
  if (byte === undefined) throw new DerError(`the bytes end at ${at}`);
  return byte;
}
