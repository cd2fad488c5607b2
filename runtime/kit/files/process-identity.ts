/** Identifies a process, so that another one can tell later whether it still runs. */

import { execFileSync } from 'node:child_process';
import { readFileSync, readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { hasCode } from '../../../core/kit/errors.ts';

const PS_MS_MAX = 2000;

/**
 * Pids are reused, so the start time, the machine's boot and the pid namespace belong to them. Those are empty on
 * systems other than Linux.
 */
export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks from the boot to the start of the process. */
  readonly start: string;
  /** Without /proc: the start time as `ps` prints it. Empty without `ps`. */
  readonly since: string;
  readonly boot: string;
  /** The pid namespace: the same pid means another process in another container. */
  readonly namespace: string;
  readonly host: string;
}

/** `unknown`: we cannot look it up, for example in another machine or container. */
export type Liveness = 'alive' | 'dead' | 'unknown';

let ownSince: string | undefined;

export function thisProcess(): ProcessIdentity {
  const start = startOf(process.pid) ?? '';
  if (start === '') ownSince ??= sinceOf(process.pid);
  return {
    pid: process.pid,
    start,
    since: ownSince ?? '',
    boot: bootId(),
    namespace: pidNamespace(),
    host: hostname(),
  };
}

export function isSameProcess(one: ProcessIdentity, other: ProcessIdentity): boolean {
  const { pid, start, boot, namespace, host } = one;
  const isSameMachine = boot === other.boot && namespace === other.namespace && host === other.host;
  return pid === other.pid && start === other.start && isSameMachine;
}

export function livenessOf(holder: ProcessIdentity): Liveness {
  const here = thisProcess();
  const sameMachine = holder.boot === '' || here.boot === '' ? holder.host === here.host : holder.boot === here.boot;
  // The same host with another boot id: the machine was restarted, which ended the process.
  if (!sameMachine) return holder.host === here.host ? 'dead' : 'unknown';
  if (holder.namespace !== here.namespace) return 'unknown';
  const start = startOf(holder.pid);
  if (start !== null) return start === holder.start ? 'alive' : 'dead';
  if (holder.start !== '' || !respondsToSignals(holder.pid)) return 'dead';
  const since = holder.since === '' ? '' : sinceOf(holder.pid);
  if (since === '') return 'unknown';
  return since === holder.since ? 'alive' : 'dead';
}

function sinceOf(pid: number): string {
  try {
    const options = { env: { LC_ALL: 'C', TZ: 'UTC' }, stdio: 'pipe', timeout: PS_MS_MAX } as const;
    return execFileSync('/bin/ps', ['-o', 'lstart=', '-p', String(pid)], options)
      .toString()
      .trim();
  } catch {
    return '';
  }
}

/** Field 22 of /proc/<pid>/stat; null for a zombie, without such a process, and without /proc. */
function startOf(pid: number): string | null {
  const stat = readOrNull(`/proc/${pid}/stat`);
  if (stat === null) return null;
  // The fields start after the command, which may itself contain spaces and brackets.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields[0] === 'Z' || fields[0] === 'X' ? null : (fields[19] ?? null);
}

export function bootId(): string {
  return readOrNull('/proc/sys/kernel/random/boot_id')?.trim() ?? '';
}

function pidNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/pid');
  } catch {
    return '';
  }
}

function respondsToSignals(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return hasCode(error, 'EPERM');
  }
}

export function readOrNull(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return null;
  }
}
