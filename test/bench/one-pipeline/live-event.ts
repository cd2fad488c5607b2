/** What a live event costs a definition that merges, beside one that does not, and the floor for that. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

export interface LiveLoad {
  /** The folder of a built checkout. */
  readonly root: string;
  readonly merges: boolean;
  /** Events without a pause, which are not measured. */
  readonly warmUp: number;
  /** Single events, ten per second. */
  readonly singles: number;
}

export interface LiveCost {
  /** From the app's thread to others: the median for an event. */
  readonly messages: number;
  /** The mean, for all threads. */
  readonly cpuMs: number;
}

export const WARM_UP = 4000;
/** How many more messages a definition that merges may send. */
export const MORE_MESSAGES_MAX = 1;
/** For its processor time, as a multiple of the other's. */
export const CPU_AIM = 1.2;

export async function liveCostOf(load: LiveLoad, directory: string): Promise<LiveCost> {
  const folder = mkdtempSync(join(directory, 'threadkeeper-live-event-'));
  const args = [fileURLToPath(new URL('./live-side.js', import.meta.url)), JSON.stringify(load), folder];
  const running = promisify(execFile)(process.execPath, args);
  return JSON.parse((await running.finally(() => rmSync(folder, { recursive: true }))).stdout);
}
