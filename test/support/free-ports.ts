/**
 * Ports for servers that cannot bind port 0 themselves, or take the first of several consecutive ones. They lie below those the
 * system gives out by itself, for port 0 and for outgoing connections, so that a busy machine does not take one before the
 * program does, or while a server that was killed starts again.
 *
 * A port looks free until its server has started. So each of the runner's jobs has its own range, and a process takes the ports
 * of that range in turn.
 */
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

const ATTEMPTS = 100;
/** Left out after each run, because an ensemble's other replicas take the ports that follow a configured one. */
const SPARE_PORTS = 8;
export const LOWEST_PORT = 10_000;
/** Linux gives out ports from 32768 on by itself. */
const HIGHEST_PORT = 32_000;

const [from = LOWEST_PORT, to = HIGHEST_PORT] = process.env.TEST_PORTS?.split('-').map(Number) ?? [];
/** Random, because a test's child process or a second runner may have the same range. */
let next = from + Math.floor(Math.random() * (to - from));

/** The variable that gives a job its range. @param job  from 0 to `jobs` - 1 */
export function portVariables(job: number, jobs: number): Record<string, string> {
  const count = Math.floor((to - from) / jobs);
  return { TEST_PORTS: `${from + job * count}-${from + (job + 1) * count}` };
}

/** @returns `count` different ports of 127.0.0.1 on which nobody listens */
export async function findFreePorts(count: number): Promise<number[]> {
  const first = await findFreePortRun(count);
  return Array.from({ length: count }, (_, index) => first + index);
}

/** @returns the first of `count` consecutive ports of 127.0.0.1 on which nobody listens */
export async function findFreePortRun(count: number): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const first = next + count > to ? from : next;
    next = first + count + SPARE_PORTS;
    const held: Server[] = [];
    try {
      for (let port = first; port < first + count; port++) {
        const server = createServer();
        held.push(server);
        server.listen(port, '127.0.0.1');
        await once(server, 'listening');
      }
      return first;
    } catch {
      // Somebody has one of them: try elsewhere.
    } finally {
      await Promise.all(held.map((server) => new Promise((resolve) => server.close(resolve))));
    }
  }
  throw new Error(`no run of ${count} free ports on 127.0.0.1`);
}
