/**
 * `threadkeeper bench`: measures reads and writes of one znode, one at a time and many at once, on any ZooKeeper-compatible server. All
 * clients share this process and one core, so the result is what a Node.js program gets, not the server's limit. The znode is
 * ephemeral and disappears at the end.
 */

import { ConfigError, messageOf } from '../../core/kit/errors.ts';
import { Client } from '../client/client.ts';
import { preciseMs } from '../kit/clock.ts';
import { LatencyHistogram } from '../kit/latency-histogram.ts';
import { ExitCode } from './base/exit-code.ts';
import { formatTable } from './base/printing.ts';
import { CommandError } from './shell/command-error.ts';
import { attemptTimeoutMs, reach } from './shell/reach.ts';

export interface BenchOptions {
  /** A connect string. */
  readonly server: string;
  readonly clients: number;
  /** Concurrent requests per client, in the rows with many requests at once. */
  readonly outstanding: number;
  /** Duration of each row, after `WARM_UP_MS`. */
  readonly seconds: number;
  readonly json: boolean;
}

interface BenchResult {
  readonly work: 'read' | 'write';
  readonly clients: number;
  readonly outstanding: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

const VALUE = Buffer.alloc(100, 'x');
const WARM_UP_MS = 500;
const SESSION_TIMEOUT_MS = 10_000;

/** @returns the exit code */
export async function runBench(options: BenchOptions): Promise<ExitCode> {
  const clients: Client[] = [];
  try {
    const rows = await measureAll(options, clients);
    console.log(options.json ? JSON.stringify(rows, null, 2) : formatRows(rows));
    return ExitCode.ok;
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    if (error instanceof ConfigError) return ExitCode.usage;
    return error instanceof CommandError ? error.exitCode : ExitCode.failure;
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
}

/** @param clients  receives all opened clients, which the caller closes */
async function measureAll(options: BenchOptions, clients: Client[]): Promise<readonly BenchResult[]> {
  const { server, outstanding } = options;
  const open = (): Client => {
    const attemptMs = attemptTimeoutMs(SESSION_TIMEOUT_MS);
    const client = new Client(server, { sessionTimeoutMs: SESSION_TIMEOUT_MS, attemptTimeoutMs: attemptMs });
    clients.push(client);
    return client;
  };
  const first = open();
  await reach(first, { server, timeoutMs: SESSION_TIMEOUT_MS, waitsForConnection: false });
  const path = await first.create('/threadkeeper-bench-', VALUE, { mode: 'ephemeralSequential' });
  while (clients.length < options.clients) open();
  // Other servers may not have the znode yet.
  await Promise.all(clients.map((client) => client.sync(path)));
  const requests = {
    read: (client: Client): Promise<unknown> => client.getData(path),
    write: (client: Client): Promise<unknown> => client.setData(path, VALUE),
  };
  const rows: BenchResult[] = [];
  for (const work of ['read', 'write'] as const) {
    rows.push({ work, ...(await measure({ clients: [first], outstanding: 1 }, requests[work], options)) });
    if (clients.length * outstanding === 1) continue;
    rows.push({ work, ...(await measure({ clients, outstanding }, requests[work], options)) });
  }
  return rows;
}

/** Keeps `outstanding` requests per client in flight. */
async function measure(
  { clients, outstanding }: { readonly clients: readonly Client[]; readonly outstanding: number },
  request: (client: Client) => Promise<unknown>,
  { seconds }: BenchOptions,
): Promise<Omit<BenchResult, 'work'>> {
  const latencies = new LatencyHistogram();
  const fromMs = preciseMs() + WARM_UP_MS;
  const endMs = fromMs + seconds * 1000;
  const requestRepeatedly = async (client: Client): Promise<void> => {
    for (let sentMs = preciseMs(); sentMs < endMs;) {
      await request(client);
      const nowMs = preciseMs();
      if (sentMs >= fromMs) latencies.add(nowMs - sentMs);
      sentMs = nowMs;
    }
  };
  await Promise.all(clients.flatMap((client) => Array.from({ length: outstanding }, () => requestRepeatedly(client))));
  return {
    clients: clients.length,
    outstanding,
    perSecond: Math.round(latencies.count / seconds),
    p50Ms: latencies.percentileMs(0.5),
    p99Ms: latencies.percentileMs(0.99),
  };
}

function formatRows(rows: readonly BenchResult[]): string {
  const heads = ['work', 'clients', 'outstanding', 'per second', 'p50 ms', 'p99 ms'];
  const cells = rows.map(({ work, clients, outstanding, perSecond, p50Ms, p99Ms }) => {
    return [work, String(clients), String(outstanding), String(perSecond), p50Ms.toFixed(2), p99Ms.toFixed(2)];
  });
  return formatTable(heads, cells);
}
