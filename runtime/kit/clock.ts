/** The one place that reads time. */

/** Whole milliseconds of a clock that never goes back. */
export function monotonicMs(): number {
  return Math.floor(performance.now());
}

/** The same clock in fractions of milliseconds, to measure what is short. */
export function preciseMs(): number {
  return performance.now();
}

/** Nanoseconds of a clock that never goes back, the same in all threads and processes of a machine. */
export function sharedNs(): bigint {
  return process.hrtime.bigint();
}

/** The same clock in milliseconds. */
export function machineMs(): number {
  return Number(sharedNs()) / 1e6;
}

/** Milliseconds since 1970. */
export function wallMs(): number {
  return Date.now();
}
