/** What the `keys` benchmark needs from a side, and the side of a built checkout of Threadkeeper. */

import { type ChildProcess, fork, type StdioOptions } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { findFreePorts } from '../../support/free-ports.ts';
import type { Load, LoadSample } from './callers.ts';
import type { Command } from './work.ts';

export interface KeysServer {
  readonly pids: readonly number[];
  call(command: Command): Promise<unknown>;
  /** Runs the callers in the server's process, without HTTP. */
  callInside?(load: Load): Promise<LoadSample>;
  stop(): Promise<void>;
}

export interface KeysSide {
  readonly name: string;
  /** Where its many keys stay between runs, if storing them takes minutes. */
  readonly keptIn?: string;
  /** An old checkout has none. */
  readonly lacksWorkflows?: boolean;
  /** Resolves once the server has replied to `first`, with that reply. */
  start(dataDir: string, first: Command, handler?: 'counter' | 'flow'): Promise<readonly [KeysServer, unknown]>;
}

const START_TIMEOUT_MS = 120_000;
const agent = new Agent({ keepAlive: true, timeout: START_TIMEOUT_MS });
const children = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

process.once('SIGTERM', () => process.exit(1));

export function checkoutSide(name: string, checkout: string): KeysSide {
  return {
    name,
    lacksWorkflows: !existsSync(join(checkout, 'dist/plugins/workflow')),
    async start(dataDir, first, handler = 'counter') {
      const [port = 0] = await findFreePorts(1);
      const stdio: StdioOptions = ['ignore', 'ignore', 2, 'ipc'];
      const child = own(
        fork(new URL('./our-server.js', import.meta.url), [checkout, dataDir, String(port), handler], { stdio }),
      );
      const server: KeysServer = {
        pids: [child.pid ?? 0],
        call: (command) => post(port, '/', command),
        async callInside(load) {
          child.send(load);
          return (await once(child, 'message'))[0];
        },
        stop: () => end(child),
      };
      return [server, await untilUp(() => server.call(first))];
    },
  };
}

/** The child ends with the benchmark, and the benchmark fails if the child ends by itself. */
export function own(child: ChildProcess): ChildProcess {
  children.add(child);
  child.once('exit', (code, signal) => {
    children.delete(child);
    if (!child.killed) throw new Error(`${child.spawnargs.join(' ')} ended with ${code ?? signal}`);
  });
  return child;
}

export async function end(child: ChildProcess): Promise<void> {
  child.kill();
  await once(child, 'exit');
}

/** Tries again while a server starts. */
export async function untilUp<Result>(call: () => Promise<Result>): Promise<Result> {
  for (const endMs = performance.now() + START_TIMEOUT_MS; ; await delay(10)) {
    try {
      return await call();
    } catch (error) {
      if (performance.now() > endMs) throw error;
    }
  }
}

export function post(port: number, path: string, body: unknown): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const headers = { 'content-type': 'application/json' };
    const sent = request({ host: '127.0.0.1', port, path, method: 'POST', headers, agent }, (response) => {
      let text = '';
      response.on('data', (chunk) => {
        text += chunk;
      });
      response.on('end', () => {
        if ((response.statusCode ?? 0) >= 300) reject(new Error(`POST ${path}: ${response.statusCode} ${text}`));
        else resolve(text === '' ? undefined : JSON.parse(text));
      });
    });
    // A reused socket has the server's much shorter keep-alive timeout.
    sent.setTimeout(START_TIMEOUT_MS, () => sent.destroy(new Error(`POST ${path}: no response`)));
    sent.on('error', reject).end(JSON.stringify(body));
  });
}
