/** Measures values for the byte budgets of queues. Small values count as nothing, because a queue also limits their number. */

const COUNTED_BYTES_MIN = 4096;
/** Data may have cycles, so measuring it stops at this depth and after this many values. */
const DEPTH_MAX = 16;
const VALUES_MAX = 100_000;

/** About what a value takes in memory; 0 below 4 KiB. */
export function largeBytesOf(value: unknown): number {
  const bytes = estimatedBytesOf(value);
  return bytes < COUNTED_BYTES_MIN ? 0 : bytes;
}

/** About what a value takes in memory, for a queue that has no other limit. */
export function estimatedBytesOf(value: unknown): number {
  try {
    return bytesOf(value, { values: VALUES_MAX }, 0);
  } catch {
    // Getters and proxies can throw. Measuring a value must not fail a publish.
    return 0;
  }
}

function bytesOf(value: unknown, left: { values: number }, depth: number): number {
  left.values -= 1;
  if (typeof value === 'string') return 16 + value.length;
  if (typeof value !== 'object' || value === null || depth === DEPTH_MAX) return 8;
  if (ArrayBuffer.isView(value)) return value.byteLength;
  let bytes = 32;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length && left.values > 0; at += 1) bytes += bytesOf(value[at], left, depth + 1);
    return bytes;
  }
  // This runs for each event, and `Object.values` would cost several times as much.
  for (const name in value) {
    if (left.values <= 0) break;
    const member = (value as Record<string, unknown>)[name];
    // Most members are strings and numbers.
    if (typeof member === 'object') bytes += bytesOf(member, left, depth + 1);
    else {
      left.values -= 1;
      bytes += typeof member === 'string' ? 16 + member.length : 8;
    }
  }
  return bytes;
}
