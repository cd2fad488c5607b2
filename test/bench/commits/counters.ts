/** Preload it with `--import`: every thread then counts its syncs, and its messages to other threads, in one shared array. */

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { getEnvironmentData, isMainThread, MessagePort, setEnvironmentData } from 'node:worker_threads';

const NAME = 'commit counters';
if (isMainThread) setEnvironmentData(NAME, new SharedArrayBuffer(8));
const counters = new Int32Array(getEnvironmentData(NAME) as SharedArrayBuffer);

function count(target: object, method: string, index: number): void {
  const original = Reflect.get(target, method);
  Reflect.set(target, method, function (this: unknown, ...args: unknown[]) {
    Atomics.add(counters, index, 1);
    return original.apply(this, args);
  });
}

for (const method of ['fsync', 'fdatasync', 'fsyncSync', 'fdatasyncSync']) count(fs, method, 0);
count(MessagePort.prototype, 'postMessage', 1);
syncBuiltinESMExports();

export function counted(): { readonly syncs: number; readonly messages: number } {
  return { syncs: Atomics.load(counters, 0), messages: Atomics.load(counters, 1) };
}
