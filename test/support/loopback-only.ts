/** A network namespace with nothing but loopback. Restate's server and web frameworks call home, so they run nowhere else. */

import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';

const UNSHARE = ['--map-current-user', '--keep-caps', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];
const DEVICES = '/proc/self/net/dev';

export function hasOnlyLoopback(): boolean {
  if (!existsSync(DEVICES)) return false;
  const names = [...readFileSync(DEVICES, 'latin1').matchAll(/^\s*(\S+):/gm)].map(([, name]) => name);
  return names.join() === 'lo';
}

/** Whether this user can create such a namespace. Some kernels add tunnel devices to every new one. */
export function canIsolate(): boolean {
  const { status, stdout } = spawnSync('unshare', [...UNSHARE, 'grep', '-c', ':', DEVICES], { encoding: 'utf8' });
  return status === 0 && stdout.trim() === '1';
}

/** The program and the arguments that run a command in a new namespace. */
export function isolated(...command: readonly string[]): [string, ...string[]] {
  return ['unshare', ...UNSHARE, ...command];
}

/** Runs this process's command again in a new namespace. @returns its exit code */
export function rerunIsolated(): number {
  return spawnSync('unshare', [...UNSHARE, ...process.argv], { stdio: 'inherit' }).status ?? 1;
}
