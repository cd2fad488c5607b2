/** A wall clock that a test sets forward. Under `node --import`, all threads share it. */

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';

const given = getEnvironmentData('clockAhead');
const ahead = given instanceof Float64Array ? given : new Float64Array(new SharedArrayBuffer(8));
setEnvironmentData('clockAhead', ahead);
const { now } = Date;
Date.now = () => now() + (ahead[0] ?? 0);

export function skip(ms: number): void {
  ahead[0] = (ahead[0] ?? 0) + ms;
}
