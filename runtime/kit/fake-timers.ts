/** A test runner's fake timers also stop the runtime's own, so a call may then never end. This notices them, for a warning. */

export const FAKE_TIMERS =
  'fake timers are on, such as those of vi.useFakeTimers(), so retries, delays and calls may hang. ' +
  "Use real timers, and skip time with testTopology's advance. To fake only the date, pass { toFake: ['Date'] }";

/** Vitest, Jest and Sinon put their `clock` on the function. Node's `mock.timers` binds a method of its own. */
export function hasFakeTimers(): boolean {
  return 'clock' in setTimeout || /^bound #?createTimer$/.test(setTimeout.name);
}
