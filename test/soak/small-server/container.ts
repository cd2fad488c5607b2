/**
 * A container's memory limit without a container, for Linux with a C compiler.
 *
 * A small library makes the process read the limit from our file in place of its cgroup's. So Node.js itself derives the heaps of all
 * threads from it, which no flag can imitate. A watchdog stands in for the kernel.
 */

import { type ChildProcess, execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const WATCH_MS = 5;
const SOURCE = `
#include <string.h>
int openat(int, const char *, int, ...);
int open64(const char *path, int flags, int mode) {
  int isLimit = strstr(path, "/sys/fs/cgroup") == path &&
    (strstr(path, "/memory.max") || strstr(path, "/memory.high") || strstr(path, "limit_in_bytes"));
  return openat(-100 /* AT_FDCWD */, isLimit ? LIMIT_FILE : path, flags, mode);
}`;

/** The variables of a process that sees this limit. */
export function containerEnv(directory: string, limitMiB: number): NodeJS.ProcessEnv {
  const [file, library] = [join(directory, 'limit'), join(directory, 'limit.so')];
  writeFileSync(file, `${limitMiB * 2 ** 20}\n`);
  execFileSync('cc', ['-shared', '-fPIC', `-DLIMIT_FILE="${file}"`, '-o', library, '-xc', '-'], { input: SOURCE });
  const env = { ...process.env, LD_PRELOAD: library };
  const seen = Number(execFileSync(process.execPath, ['-p', 'String(process.constrainedMemory())'], { env }));
  if (seen !== limitMiB * 2 ** 20) throw new Error(`Node.js sees a limit of ${seen} bytes, and not ours`);
  return env;
}

/** Kills the child above the limit. Mapped files do not count, because the kernel would drop those first. */
export function watchMemory(child: ChildProcess, limitMiB: number): { readonly peakMiB: number } {
  const seen = { peakMiB: 0 };
  const timer = setInterval(() => {
    const kib = /RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'latin1'))?.[1];
    seen.peakMiB = Math.max(seen.peakMiB, Math.ceil(Number(kib ?? 0) / 1024));
    if (seen.peakMiB > limitMiB) child.kill('SIGKILL');
  }, WATCH_MS);
  child.once('exit', () => clearInterval(timer));
  return seen;
}
