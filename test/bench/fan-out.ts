/** How fast a thousand clients that watch one znode hear of its changes, spread over the servers. The clients are load/watchers.c. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { addWatchFrame, closeSessionFrame, connectFrame, createFrame, newTicket, setDataFrame } from './load/frames.ts';

export const WATCHERS = 1000;
/** How many writes are outstanding when the events are counted. */
export const WRITES_AT_ONCE = 100;

const SOURCE = resolve(import.meta.dirname, '../../../test/bench/load/watchers.c');
const PATH = '/fan-out';
const SESSION_TIMEOUT_MS = 40_000;
const run = promisify(execFile);

export interface FanOut {
  /** From a single write until the last client has its event. */
  readonly singleMs: number;
  /** Events per second while so many writes are outstanding. */
  readonly eventsPerSecond: number;
}

/** @param servers  `host:port` of each, on this machine */
export async function measureFanOut(servers: readonly string[], directory: string): Promise<FanOut> {
  const place = mkdtempSync(join(directory, 'watchers-'));
  const program = join(place, 'watchers');
  try {
    await run('cc', ['-O2', '-o', program, SOURCE]);
    const singleMs = await medianMs(program, servers, { bursts: 400, writes: 1 });
    const manyMs = await medianMs(program, servers, { bursts: 16, writes: WRITES_AT_ONCE });
    return { singleMs, eventsPerSecond: (WATCHERS * WRITES_AT_ONCE * 1000) / manyMs };
  } finally {
    rmSync(place, { recursive: true });
  }
}

/** Of the later half of the bursts: in the first one, a server may still compile its code. */
async function medianMs(
  program: string,
  servers: readonly string[],
  { bursts, writes }: { readonly bursts: number; readonly writes: number },
): Promise<number> {
  const data = Buffer.alloc(100);
  const frames = [
    connectFrame(newTicket(), SESSION_TIMEOUT_MS),
    createFrame(PATH, data),
    addWatchFrame(PATH),
    setDataFrame(PATH, data),
    closeSessionFrame(),
  ];
  const ports = servers.map((server) => server.slice(server.lastIndexOf(':') + 1));
  const counts = [1 + WATCHERS, bursts, writes].map(String);
  const { stdout } = await run(program, [...counts, ...frames.map((frame) => frame.toString('hex')), ...ports]);
  const tookMs = stdout.trim().split('\n').map(Number);
  const later = tookMs.slice(bursts >> 1).sort((a, b) => a - b);
  return later[later.length >> 1] ?? Number.NaN;
}
