/**
 * The ledger of a test file: which tests were registered, which ended and how, and what failed outside of a test. A test
 * that never finished, a hook that threw, an empty file and a handle left open are failures, although uvu itself would
 * stay green. Its last line on stdout, which support/test-process.ts reads, is
 * `ledger: N registered, N passed, N failed, N unfinished`; without that line a file has failed. The line before it says how
 * many seconds of processor time the file took.
 *
 * The end of the file ends the process, and decides its exit code. Only a file that passed may be followed by another one in
 * the same process (files-in-turn.ts).
 */
import { subscribe } from 'node:diagnostics_channel';
import { existsSync, readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import { Worker } from 'node:worker_threads';
import { LOWEST_PORT } from './free-ports.ts';
import { takeViolations } from './violations.ts';

/** What a finished file may take to let go of its sockets, threads and timers before it is said to leak. */
const LEAK_GRACE_MS = Number(process.env.LEAK_GRACE_MS ?? 10_000);
const LOOK_EVERY_MS = 10;

export interface Entry {
  readonly name: string;
  state: 'registered' | 'started' | 'passed' | 'failed';
}

// A test that runs from its source starts its processes from the source too.
if (import.meta.url.endsWith('.ts'))
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --conditions=threadkeeper-source`;

const entries: Entry[] = [];
let problemCount = 0;
/** Of the processor, which the files before this one took in the same process. */
let secondsBefore = 0;
const openSuites = new Set<object>();
const liveWorkers = new Set<Worker>();
/** Threads that keep no process alive, such as spare ones of ensembles: the next file may use them. */
const idleWorkers = new WeakSet<Worker>();
/** The process's own handles: its output streams, which are touched here so that they are counted. */
const ownResources = process.stdout && process.stderr && process.getActiveResourcesInfo();
let endTimer: NodeJS.Timeout | undefined;
let goOn: (() => void) | undefined;

/** Resolves once the file that is loaded next has passed and left nothing open; where it fails, the process ends. */
export function nextFilePasses(): Promise<void> {
  return new Promise((resolve) => {
    goOn = resolve;
  });
}

export function register(name: string): Entry {
  const entry: Entry = { name, state: 'registered' };
  entries.push(entry);
  return entry;
}

/** A failure that belongs to no test: a hook, an empty suite. It turns the process red. */
export function reportProblem(what: string, error?: unknown): void {
  problemCount += 1;
  const text = error === undefined ? what : `${what}: ${inspect(error, { depth: 4 })}`;
  process.stdout.write(`\n  PROBLEM ${text}\n`);
}

/** Shown at once: uvu waits for the end of the suite, which a process that hangs never comes to. */
export function reportFailure(text: string): void {
  process.stdout.write(`\n  FAIL ${text}\n`);
}

/**
 * A suite was told to run; its handles are looked at once every suite that was opened has closed.
 * @returns whether no other suite is open
 */
export function openSuite(key: object): boolean {
  openSuites.add(key);
  clearInterval(endTimer);
  return openSuites.size === 1;
}

/**
 * Ends the process itself as soon as nothing is open any more. Node.js would end it too, but waits before its `exit` event
 * for the compiler's threads, which now and then wait for the main thread (nodejs/node#54918): then no line would be printed.
 */
export function closeSuite(key: object): void {
  openSuites.delete(key);
  if (openSuites.size > 0) return;
  const closedAt = performance.now();
  endTimer = setInterval(() => {
    const open = openResources();
    if (open.length === 0) endFile();
    else if (performance.now() - closedAt >= LEAK_GRACE_MS) reportLeaks(open);
  }, LOOK_EVERY_MS);
}

function reportViolations(): void {
  for (const violation of takeViolations()) reportProblem(`the product has broken an invariant: ${violation}`);
}

function endFile(): void {
  reportViolations();
  const hasPassed = problemCount === 0 && entries.every(({ state }) => state === 'passed');
  const next = goOn;
  if (next === undefined || !hasPassed) process.exit();
  clearInterval(endTimer);
  writeLedger();
  entries.length = 0;
  goOn = undefined;
  next();
}

/** A user would see them in the terminal. */
process.on('warning', (warning) => {
  if (warning.name === 'MaxListenersExceededWarning') reportProblem('Node.js warns of a leak of listeners', warning);
});

// A test on a default port, such as 2181, passes until another test happens to use that port at the same time.
subscribe('tracing:net.server.listen:asyncStart', (message) => {
  const { port = 0 } = (message as { options: { port?: number } }).options;
  if (port > 0 && port < LOWEST_PORT) reportProblem(`a server uses the fixed port ${port}: use 0 or findFreePorts`);
});

// Node lists sockets, timers and ports among the active resources, but never a thread.
process.on('worker', (worker) => {
  liveWorkers.add(worker);
  worker.once('exit', () => liveWorkers.delete(worker));
});

// A thread has no `hasRef`.
const { ref, unref } = Worker.prototype;
Worker.prototype.ref = function () {
  idleWorkers.delete(this);
  ref.call(this);
};
Worker.prototype.unref = function () {
  idleWorkers.add(this);
  unref.call(this);
};

/** The types of what keeps the event loop alive, beside this file's own timer. */
function openResources(): string[] {
  const types = process.getActiveResourcesInfo();
  for (const own of [...ownResources, 'Timeout']) if (types.includes(own)) types.splice(types.indexOf(own), 1);
  for (const worker of liveWorkers) if (!idleWorkers.has(worker)) types.push('Worker');
  return types;
}

function reportLeaks(types: readonly string[]): void {
  const counts = new Map<string, number>();
  for (const type of types) counts.set(type, (counts.get(type) ?? 0) + 1);
  const open = [...counts].map(([type, count]) => `${count} × ${type}`);
  reportProblem(
    `still open ${LEAK_GRACE_MS} ms after the last test: ${open.join(', ')}` +
      ' (close each socket, server, timer, port, thread and child process that you open)',
  );
  process.exit(1);
}

/** The runner ends files that take too long so. */
process.once('SIGTERM', () => process.exit(1));

process.on('exit', (code) => {
  reportViolations();
  const unfinished = entries.filter(({ state }) => state === 'registered' || state === 'started');
  const hasFailed = entries.some(({ state }) => state === 'failed');
  for (const entry of unfinished) reportProblem(unfinishedText(entry));
  if (entries.length === 0) reportProblem('the file has no tests');
  if (code !== 0 && !hasFailed && problemCount === 0) reportProblem(`the process ended with exit code ${code}`);
  writeLedger();
  if (hasFailed || problemCount > 0) process.exitCode = 1;
});

/** Problems are failures beside those of the tests; one of them stands for each unfinished test. */
function writeLedger(): void {
  const count = (...states: readonly Entry['state'][]) => entries.filter(({ state }) => states.includes(state)).length;
  const unfinished = count('registered', 'started');
  const failed = count('failed') + problemCount - unfinished;
  const seconds = processorSeconds();
  process.stdout.write(`processor: ${(seconds - secondsBefore).toFixed(1)} s\n`);
  secondsBefore = seconds;
  process.stdout.write(
    `ledger: ${entries.length} registered, ${count('passed')} passed, ${failed} failed, ${unfinished} unfinished\n`,
  );
}

/** Of this process and of its children that have ended; where there is no /proc, of this process alone. */
function processorSeconds(): number {
  const { user, system } = process.cpuUsage();
  const own = (user + system) / 1e6;
  if (!existsSync('/proc/self/stat')) return own;
  // Behind the name, which may hold spaces: cutime and cstime, in hundredths of a second.
  const fields = readFileSync('/proc/self/stat', 'utf8')
    .replace(/^.*\) /s, '')
    .split(' ');
  return own + (Number(fields[13]) + Number(fields[14])) / 100;
}

function unfinishedText({ name, state }: Entry): string {
  if (state === 'registered') return `"${name}" never ran (a failed hook, a missing .run(), or an early exit)`;
  return `"${name}" was still running when the process ended`;
}
