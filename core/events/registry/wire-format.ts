/**
 * The wire format of records with a registered schema: a zero byte, the schema's id in four bytes, then the payload. A
 * Protobuf payload begins with the path to its message in the schema: a count and as many indexes, all zigzag varints, or a
 * single zero for the first message.
 * Source: Confluent's documentation, "Formats, Serializers, and Deserializers".
 */

const HEAD_BYTES = 5;
/** The lowest byte that can begin a Protobuf message: field 1, a varint. */
const FIRST_TAG = 8;

/** Null: the bytes are not in the wire format. */
export function readFrame(bytes: Buffer): { readonly id: number; readonly payload: Buffer } | null {
  if (bytes.length < HEAD_BYTES || bytes[0] !== 0) return null;
  return { id: bytes.readUInt32BE(1), payload: bytes.subarray(HEAD_BYTES) };
}

export function writeFrame(id: number, payload: Uint8Array): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32BE(id, 1);
  return Buffer.concat([head, payload]);
}

/**
 * `@kafkajs/confluent-schema-registry` writes no path, and means the first message. No tag looks like the count of a path
 * with up to three indexes, so only deeper paths are ambiguous: `hasMessage` decides about them.
 * @throws RangeError for a path that names no message
 */
export function readMessagePath(payload: Buffer, hasMessage: (path: readonly number[]) => boolean) {
  const [first = FIRST_TAG] = payload;
  if (first === 0) return { path: [0], message: payload.subarray(1) };
  let at = 0;
  const next = (): number => {
    let value = 0;
    for (let shift = 0; shift < 28 && at < payload.length; shift += 7) {
      const byte = payload[at++] ?? 0;
      value |= (byte & 0x7f) << shift;
      if (byte < 0x80) return value % 2 === 0 ? value / 2 : -1;
    }
    return -1;
  };
  const path = Array.from({ length: Math.min(next(), 64) }, next);
  if (path.length > 0 && hasMessage(path)) return { path, message: payload.subarray(at) };
  if (first < FIRST_TAG) throw new RangeError(`the schema has no message at the indexes [${path.join(', ')}]`);
  return { path: [0], message: payload };
}

export function writeMessagePath(path: readonly number[]): Buffer {
  if (path.length === 1 && path[0] === 0) return Buffer.of(0);
  const varint = (value: number): number[] => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >> 7)]);
  return Buffer.from([path.length, ...path].flatMap((value) => varint(2 * value)));
}
