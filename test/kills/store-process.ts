/** `node store-process.js DIR endless|stuck|full`: saves rounds to an ordered store, until it is killed or through a full disk. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { StoreDamageError } from '../../core/events/store/ordered-store.ts';
import { openStore } from '../../runtime/events/store/open-store.ts';
import { assertAtRound, saveRound } from './store-rounds.ts';

const [directory = '', mode] = process.argv.slice(2);
const store = await openStore({ directory, cacheBytes: 0 });
let round = Number(store.mark);

while (mode === 'endless') {
  await saveRound(store, ++round);
  console.log(round);
  if (round % 3 === 0) await store.purge();
}

// Blocks in the middle of a save, between two calls of the engine.
if (mode === 'stuck') {
  await saveRound(store, ++round);
  void saveRound(store, round + 1);
  await nextTurn();
  console.log(round);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
}

/** The engine writes from native code, so only the kernel can make its writes fail. */
function limitFileSize(bytes: number | 'unlimited'): void {
  execFileSync('prlimit', [`--pid=${process.pid}`, `--fsize=${bytes}:`]);
}

const isDiskError = (error: unknown): boolean => !(error instanceof StoreDamageError) && /disk/.test(String(error));
for (const room of [50_000, 0, 1000]) {
  await saveRound(store, ++round);
  const { mark } = store;
  limitFileSize(room);
  for (let attempt = 0; attempt < 2; attempt++) {
    await assert.rejects(() => saveRound(store, ++round), isDiskError);
    assertAtRound(store, round);
    assert.equal(store.mark, mark);
  }
  await assert.rejects(() => store.purge(), isDiskError);
  limitFileSize('unlimited');
}
await saveRound(store, ++round);
await store.close();
console.log(round);
