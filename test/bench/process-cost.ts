/** What processes cost, as the kernel counts it: CPU time from /proc/<pid>/stat, memory from /proc/<pid>/smaps_rollup. */

import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';

/** Linux shows times to user space in hundredths of a second on every architecture. */
const TICKS_PER_SECOND = 100;
const UTIME_FIELD = 11;
const STIME_FIELD = 12;

/** User and system time so far of these processes, all threads. */
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // Fields are counted behind the name, which may hold spaces and parentheses itself.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    ticks += Number(fields[UTIME_FIELD]) + Number(fields[STIME_FIELD]);
  }
  return ticks / TICKS_PER_SECOND;
}

/** CPU time of the calling thread so far. */
export function threadCpuMs(): number {
  return cpuMsOf('/proc/thread-self');
}

/** The same for each thread of this process, by its id. The main thread has the id of the process. */
export function cpuMsByThread(): ReadonlyMap<number, number> {
  return new Map(readdirSync('/proc/self/task').map((id) => [Number(id), cpuMsOf(`/proc/self/task/${id}`)]));
}

function cpuMsOf(thread: string): number {
  return Number.parseInt(readFileSync(`${thread}/schedstat`, 'latin1'), 10) / 1e6;
}

/** CPU time of the whole machine so far, without idling and without waiting for the disk. */
export function machineCpuSeconds(): number {
  const [, user, nice, system, , , irq, softirq] = readFileSync('/proc/stat', 'latin1').split(/\s+/, 8).map(Number);
  return ((user ?? 0) + (nice ?? 0) + (system ?? 0) + (irq ?? 0) + (softirq ?? 0)) / TICKS_PER_SECOND;
}

/** Wait this long before counting bytes: the store of keys is saved five seconds after a change. */
export const SETTLE_MS = 6000;

/** All that these processes have written so far, to files and sockets. */
export function writtenBytes(pids: readonly number[]): number {
  return pids.reduce(
    (sum, pid) => sum + Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1]),
    0,
  );
}

/** Proportional set size: pages that several processes share are counted once among them. */
export function memoryMib(pids: readonly number[]): number {
  let kib = 0;
  for (const pid of pids) {
    kib += Number(/^Pss:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1'))?.[1]);
  }
  return kib / 1024;
}

export function rssMib(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + statusOf(`/proc/${pid}`, 'VmRSS') / 1024, 0);
}

/** How often the threads of these processes wake up in the next `ms`. */
export async function countWakeUps(pids: readonly number[], ms: number): Promise<number> {
  const before = wakeUpsOf(pids);
  await pause(ms);
  return [...wakeUpsOf(pids)].reduce((sum, [id, count]) => sum + count - (before.get(id) ?? 0), 0);
}

/** By thread. */
function wakeUpsOf(pids: readonly number[]): ReadonlyMap<string, number> {
  const threads = pids.flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`));
  return new Map(threads.map((thread) => [thread, statusOf(thread, 'voluntary_ctxt_switches')]));
}

function statusOf(folder: string, field: string): number {
  return Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(readFileSync(`${folder}/status`, 'latin1'))?.[1]);
}
