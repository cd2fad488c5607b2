/** Writes as many chunks as its event says, at a steady rate. Each is the time when it was due, so a late writer hides no delay. */

import { setTimeout as pause } from 'node:timers/promises';
import { defineHandler } from 'threadkeeper/plugin';

export const CHUNKS_PER_SECOND = 50;

/** The same clock on every thread. */
export function machineMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}

export default defineHandler({
  name: 'streams',
  tasks: true,
  create: () => ({
    handle: ({ data }) => ({ tasks: { answer: { data, timeoutMs: 120_000 } } }),
    async runTask({ data }, { write }) {
      const startMs = machineMs();
      for (let count = 0; count < Number(data); count += 1) {
        const dueMs = startMs + (1000 * count) / CHUNKS_PER_SECOND;
        await pause(Math.max(1, Math.ceil(dueMs - machineMs())));
        write(dueMs);
      }
    },
  }),
});
