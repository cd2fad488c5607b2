/** `redis-server` of Debian's package, with an append-only file that is synced before each response. */

import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { findFreePorts } from '../../support/free-ports.ts';

/** What is missing to run it; null: nothing. */
export function redisMissing(): string | null {
  const { error } = spawnSync('redis-server', ['--version']);
  return error === undefined ? null : 'Redis is missing: apt-get install redis-server';
}

/** It may not listen yet. */
export async function startRedis(parent: string): Promise<{ port: number; pid: number; close(): Promise<void> }> {
  const directory = mkdtempSync(join(parent, 'tk-bench-redis-'));
  const [port = 0] = await findFreePorts(1);
  const settings = { port, bind: '127.0.0.1', dir: directory, appendonly: 'yes', appendfsync: 'always', save: '' };
  const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const server = spawn('redis-server', flags, { stdio: 'ignore' });
  const ended = new Promise((resolve) => server.once('exit', resolve));
  const kill = (): void => void server.kill('SIGKILL');
  process.on('exit', kill);
  const close = async (): Promise<void> => {
    kill();
    await ended;
    process.off('exit', kill);
    rmSync(directory, { recursive: true, force: true });
  };
  return { port, pid: server.pid ?? 0, close };
}
