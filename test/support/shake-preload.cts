/**
 * What `--shake SEED` does to each thread of each test process: it gets instant syncs, slow syncs, a late start and short stalls.
 * A fast disk or a busy machine can do all of that, so a test that fails here would one day fail by chance.
 *
 * The seed fixes each thread's series of delays. The system still schedules the threads, so a failure may need a few tries.
 * This is CommonJS without imports, because `--require` reaches every kind of thread, and leaves the module loader as it is.
 */
const fs = process.getBuiltinModule('node:fs');
const { isMainThread, MessagePort, threadId } = process.getBuiltinModule('node:worker_threads');
// Tests replace these.
const { fstat, fstatSync } = fs;
const startTimer = setTimeout;
const { uptime } = process;

/** Most delays are far below these limits, so a run takes about as long as without them. */
const SYNC_DELAY_MS_MAX = 40;
const START_DELAY_MS_MAX = 200;
const STALL_MS_MAX = 80;
const STALL_GAP_MS_MAX = 600;
/** The disk keeps its speed for a spell of syncs, because some races need many fast or slow ones in a row. */
const SPELL_SYNCS_MAX = 60;
const SLOW_SPELL_SHARE = 1 / 3;

type Random = () => number;

/** Each purpose has its own series, so that one more message does not change the disk. */
function seededRandom(purpose: number): Random {
  let counter = Math.imul(Number(process.env.SHAKE_SEED), 1_000_003) + threadId * 101 + purpose;
  return () => {
    counter = (counter + 0x9e3779b9) | 0;
    let mixed = Math.imul(counter ^ (counter >>> 16), 0x85ebca6b);
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35);
    return ((mixed ^ (mixed >>> 16)) >>> 0) / 2 ** 32;
  };
}

function pickDelayMs(random: Random, maxMs: number): number {
  return Math.ceil(random() ** 4 * maxMs);
}

function block(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/** The delay of each sync. 0 means that it is instant. */
function* syncDelays(random: Random): Generator<number, never> {
  for (;;) {
    const isSlow = random() < SLOW_SPELL_SHARE;
    for (let left = random() * SPELL_SYNCS_MAX; left > 0; left -= 1)
      yield isSlow ? pickDelayMs(random, SYNC_DELAY_MS_MAX) : 0;
  }
}

/** An instant sync only checks its descriptor. No test cuts the real power, so none can lose data by that. */
function shakeSyncs(random: Random): void {
  const delays = syncDelays(random);
  for (const name of ['fsync', 'fdatasync'] as const) {
    const [syncLater, syncNow] = [fs[name], fs[`${name}Sync`]];
    Reflect.set(fs, name, (fd: number, done: (error: Error | null) => void) => {
      const delayMs = delays.next().value;
      if (delayMs === 0) fstat(fd, (error) => done(error));
      else syncLater(fd, (error) => startTimer(done, delayMs, error));
    });
    Reflect.set(fs, `${name}Sync`, (fd: number) => {
      const delayMs = delays.next().value;
      if (delayMs === 0) return void fstatSync(fd);
      syncNow(fd);
      block(delayMs);
    });
  }
}

/** A thread stalls just before or after it sends a message. That is where threads race, and a simulation loses no time. */
function shakeThread(random: Random): void {
  if (!isMainThread) block(pickDelayMs(random, START_DELAY_MS_MAX));
  let nextStallMs = 0;
  function stallIfDue(): void {
    if (uptime() * 1000 < nextStallMs || random() < 0.75) return;
    block(pickDelayMs(random, STALL_MS_MAX));
    nextStallMs = uptime() * 1000 + random() * STALL_GAP_MS_MAX;
  }
  const { postMessage } = MessagePort.prototype;
  MessagePort.prototype.postMessage = function (...args: unknown[]) {
    stallIfDue();
    const result = Reflect.apply(postMessage, this, args);
    stallIfDue();
    return result;
  };
}

// The permission model refuses every sync, and an instant one would hide that.
if (process.permission === undefined) shakeSyncs(seededRandom(1));
shakeThread(seededRandom(2));
