/**
 * Runs compiled test files, one to a process or several in turn, and reads each verdict from the file's ledger line. It owns
 * the process group: what is still alive in it once the process has ended, or run out of time, is killed and counted as a
 * failure.
 */

import { type ChildProcess, type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { INSTALLS } from './packages.ts';
import { toSourcePlaces } from './source-places.ts';
import type { TestFile } from './test-files.ts';

export interface FileResult {
  readonly file: TestFile;
  readonly passed: number;
  /** Failed and unfinished tests, and one for each thing that went wrong with the file as a whole. */
  readonly failed: number;
  /** What went wrong with the file as a whole. */
  readonly problems: readonly string[];
  readonly output: string;
  readonly tookMs: number;
  /** Processor time of the file and its child processes. */
  readonly processorSeconds: number;
}

/** Beyond this, the beginning of a file's output is dropped: the failure and the ledger stand at its end. */
const OUTPUT_CHARACTERS_MAX = 1_000_000;
/** How long a file that is out of time may take to say what has failed, and which test was running. */
const LAST_WORDS_MS = 5000;
/**
 * How long a process may take to be gone after its ledger, which it prints as the last thing that it runs. Node.js may then
 * wait for ever for a thread of its own (nodejs/node#54918): it is killed, and what it has printed counts.
 */
const EXIT_GRACE_MS = 5000;
/** How long child processes that a test has told to end may take to be gone. */
const CHILDREN_GRACE_MS = 10_000;
const FILES_IN_TURN = fileURLToPath(moduleUrl('./files-in-turn.ts', import.meta.url));
const LEDGER = /^ledger: (\d+) registered, (\d+) passed, (\d+) failed, (\d+) unfinished$/gm;
const PROCESSOR = /^processor: ([\d.]+) s$/m;
const ENDS_WITH_LEDGER = new RegExp(`${LEDGER.source}\\n$`, 'm');
const PASSED = /^ledger: (\d+) registered, \1 passed, 0 failed, 0 unfinished\n/m;

const running = new Set<ChildProcess>();

/** Ends every test process that is still running, with its children. For a run that is interrupted. */
export function killRunning(): void {
  for (const child of running) killGroup(child);
}

/** Where a test process runs, and the variables that it gets in addition to ours. */
interface Surroundings {
  readonly cwd: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** Runs the files in turn, in one process as long as they pass: after one that fails, the others go on in a new process. */
export async function runTestFiles(
  files: readonly TestFile[],
  surroundings: Surroundings,
  onResult: (result: FileResult) => void,
): Promise<void> {
  const isBuilt = ({ compiled }: TestFile) => existsSync(compiled);
  for (const file of files.filter((file) => !isBuilt(file))) {
    const problems = [`${file.compiled} is missing: build first`];
    onResult({ file, passed: 0, failed: 1, problems, output: '', tookMs: 0, processorSeconds: 0 });
  }
  let [next, ...waiting] = files.filter(isBuilt);
  while (next !== undefined) {
    [next, ...waiting] = await new TestProcess(next, waiting, surroundings, onResult).ended;
  }
}

/** One process and the file that it is at; when that has passed, its ledger line is where the next one begins. */
class TestProcess {
  /** The files that it has not come to. */
  readonly ended: Promise<readonly TestFile[]>;
  readonly #child: ChildProcessByStdio<null, Readable, Readable>;
  readonly #waiting: TestFile[];
  readonly #onResult: (result: FileResult) => void;
  readonly #problems: string[] = [];
  #file: TestFile;
  #startedAt = performance.now();
  #output = '';
  #timer: NodeJS.Timeout | undefined;
  #exitTimer: NodeJS.Timeout | undefined;
  #hungAtExit = false;

  constructor(
    file: TestFile,
    others: readonly TestFile[],
    { cwd, env }: Surroundings,
    onResult: (result: FileResult) => void,
  ) {
    this.#file = file;
    this.#waiting = [...others];
    this.#onResult = onResult;
    const compiled = [file, ...others].map((each) => each.compiled);
    const program = others.length === 0 ? compiled : [FILES_IN_TURN, ...compiled];
    this.#child = spawn(process.execPath, program, {
      cwd,
      // A group of its own, so that nothing a test starts can outlive it.
      detached: true,
      env: {
        ...process.env,
        ...env,
        PATH: `${dirname(process.execPath)}:${process.env.PATH}`,
        NO_COLOR: '1',
        FORCE_COLOR: undefined,
        // Node.js reads them at every start, which takes twice as long as the rest of it.
        ...(file.name in INSTALLS ? {} : { NODE_EXTRA_CA_CERTS: undefined }),
      },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    running.add(this.#child);
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (chunk: string) => this.#collect(chunk));
    }
    this.#begin(file);
    this.ended = this.#end();
  }

  #begin(file: TestFile): void {
    this.#file = file;
    this.#startedAt = performance.now();
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      this.#problems.push(`did not end within ${file.timeoutMs / 1000} s`);
      this.#child.kill('SIGTERM');
      this.#timer = setTimeout(() => killGroup(this.#child), LAST_WORDS_MS);
    }, file.timeoutMs);
  }

  #collect(chunk: string): void {
    this.#output = (this.#output + chunk).slice(-OUTPUT_CHARACTERS_MAX);
    clearTimeout(this.#exitTimer);
    for (let next = this.#waiting[0]; next !== undefined; next = this.#waiting[0]) {
      const ledger = PASSED.exec(this.#output);
      if (ledger === null) break;
      this.#report(Number(ledger[1]), 0);
      this.#output = this.#output.slice(ledger.index + ledger[0].length);
      this.#waiting.shift();
      this.#begin(next);
    }
    if (!ENDS_WITH_LEDGER.test(this.#output)) return;
    this.#exitTimer = setTimeout(() => {
      this.#hungAtExit = true;
      this.#child.kill('SIGKILL');
    }, EXIT_GRACE_MS);
  }

  async #end(): Promise<readonly TestFile[]> {
    const closed = once(this.#child, 'close');
    const ended = await new Promise<string>((resolve) => {
      this.#child.once('error', (error) => resolve(error.message));
      this.#child.once('exit', (code, signal) => resolve(signal ?? String(code)));
    });
    clearTimeout(this.#timer);
    clearTimeout(this.#exitTimer);
    // What a file leaves behind that was ended halfway is not its fault.
    const survivors = this.#problems.length > 0 ? [] : await childrenAfterGrace(this.#child);
    if (survivors.length > 0) this.#problems.push(`left child processes running: ${survivors.join(', ')}`);
    killGroup(this.#child);
    await closed;
    clearTimeout(this.#exitTimer);
    running.delete(this.#child);
    this.#judge(ended);
    return this.#waiting;
  }

  /** @param ended  exit code or signal */
  #judge(ended: string): void {
    const ledger = [...this.#output.matchAll(LEDGER)].at(-1);
    const [passed = 0, testsFailed = 0, unfinished = 0] = ledger?.slice(2).map(Number) ?? [];
    if (ledger === undefined) this.#problems.push(`printed no ledger and ended with ${ended}`);
    const known = testsFailed + unfinished + this.#problems.length;
    if (ended !== '0' && !this.#hungAtExit && known === 0) this.#problems.push(`ended with ${ended}`);
    this.#report(passed, testsFailed + unfinished + this.#problems.length);
  }

  #report(passed: number, failed: number): void {
    const tookMs = performance.now() - this.#startedAt;
    const output = failed > 0 ? toSourcePlaces(this.#output) : this.#output;
    const processorSeconds = Number(PROCESSOR.exec(this.#output)?.[1] ?? 0);
    this.#onResult({ file: this.#file, passed, failed, problems: this.#problems, output, tookMs, processorSeconds });
  }
}

function killGroup(child: ChildProcess): void {
  if (child.pid === undefined) return;
  try {
    process.kill(-child.pid, 'SIGKILL');
  } catch {
    // The whole group is gone already, which is the usual case.
  }
}

async function childrenAfterGrace(child: ChildProcess): Promise<string[]> {
  const deadline = performance.now() + CHILDREN_GRACE_MS;
  for (;;) {
    const alive = groupMembers(child.pid);
    if (alive.length === 0 || performance.now() >= deadline) return alive;
    await delay(20);
  }
}

/** Living processes of a group, as `pid name`. Only Linux can tell; elsewhere the group is killed without a word. */
function groupMembers(group: number | undefined): string[] {
  if (group === undefined || !existsSync('/proc/self/stat')) return [];
  const members: string[] = [];
  for (const pid of readdirSync('/proc')) {
    if (!/^\d+$/.test(pid)) continue;
    const match = /^\d+ \((.*)\) (\S) \d+ (\d+) /s.exec(readIfThere(`/proc/${pid}/stat`));
    // A zombie is dead; whether someone collects it is not the test's business.
    if (match !== null && Number(match[3]) === group && match[2] !== 'Z') members.push(`${pid} ${match[1]}`);
  }
  return members;
}

function readIfThere(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
