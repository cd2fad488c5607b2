/**
 * Reads the records of version 1. Never reads beyond its bounds: invalid bytes give a `BatchFormatError`, and no length is trusted before
 * it is checked.
 */

/** The checksum is right, but these are not our records: another version or another program wrote them. */
export class BatchFormatError extends Error {
  constructor(what: string) {
    super(`the batch does not decode: ${what}`);
    this.name = 'BatchFormatError';
  }
}

export class ByteReader {
  readonly bytes: Buffer;
  at: number;
  readonly end: number;

  constructor(bytes: Buffer, at: number, end: number) {
    this.bytes = bytes;
    this.at = at;
    this.end = end;
  }

  readByte(): number {
    if (this.at >= this.end) throw new BatchFormatError(`it ends at byte ${this.end} within a record`);
    return this.bytes[this.at++] as number;
  }

  readVarint(): number {
    const first = this.readByte();
    if (first < 0x80) return first;
    let value = first & 0x7f;
    for (let factor = 128; factor <= 2 ** 49; factor *= 128) {
      const byte = this.readByte();
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) break;
        return value;
      }
    }
    throw new BatchFormatError(`a number at byte ${this.at} is out of range`);
  }

  readSigned(): number {
    const value = this.readVarint();
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
  }

  /** Steps over `size` bytes and returns where they begin. */
  skip(size: number): number {
    const from = this.at;
    if (size > this.end - from) throw new BatchFormatError(`${size} bytes at ${from} reach beyond byte ${this.end}`);
    this.at = from + size;
    return from;
  }

  readText(): string {
    const from = this.skip(this.readVarint());
    return this.bytes.toString('utf8', from, this.at);
  }
}
