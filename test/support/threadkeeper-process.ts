/**
 * `threadkeeper start` as a process of its own, the way a user runs it, for faults that no thread survives. The test
 * must stop it; a forgotten one is killed when the test process exits.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { moduleUrl } from '../../runtime/kit/own-files.ts';
import { eventually } from './eventually.ts';

const MAIN = fileURLToPath(moduleUrl('../../runtime/app/cli/main.ts', import.meta.url));
const READY_WITHIN_MS = 60_000;

export interface CommandOptions {
  /** Working directory. Default: that of the tests. */
  readonly cwd?: string;
  /** On top of the tests' own environment, of which nothing that configures Threadkeeper is passed on. */
  readonly env?: Readonly<Record<string, string>>;
  /** The program to run. Default: that of this build. */
  readonly main?: string;
  /** Arguments for node itself. */
  readonly nodeArgs?: readonly string[];
  /** What comes in at its standard input, with the end behind it. Default: nothing is there to be read. */
  readonly input?: string;
  /** A line of a shell that runs it as "$@", to bound what it has or to send its output elsewhere. Default: no shell. */
  readonly shell?: string;
}

export interface Ended {
  /** null where a signal ended it. */
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the command line until it ends by itself. Killed after two minutes. */
export async function runThreadkeeper(args: readonly string[], options: CommandOptions = {}): Promise<Ended> {
  const run = new ThreadkeeperProcess(args, options);
  const timer = setTimeout(() => run.kill9(), 120_000);
  const exitCode = await run.ended;
  clearTimeout(timer);
  return { exitCode, stdout: run.stdout, stderr: run.stderr };
}

/** Runs `threadkeeper start` with these arguments; resolves once it is ready. Rejects, with its output, if it ends before. */
export async function startThreadkeeper(
  args: readonly string[],
  options: CommandOptions = {},
): Promise<ThreadkeeperProcess> {
  const run = new ThreadkeeperProcess(['start', ...args], options);
  let hasEnded = false;
  void run.ended.then(() => {
    hasEnded = true;
  });
  try {
    await eventually(() => hasEnded || run.isReady, { withinMs: READY_WITHIN_MS });
  } catch (cause) {
    await run.kill9();
    throw new Error(`not ready in time:\n${run.stdout}${run.stderr}`, { cause });
  }
  if (hasEnded) throw new Error(`ended before it was ready:\n${run.stdout}${run.stderr}`);
  return run;
}

export class ThreadkeeperProcess {
  stdout = '';
  stderr = '';
  /** The exit code; null where a signal ended it. Resolves when all output has arrived. */
  readonly ended: Promise<number | null>;
  readonly #child: ChildProcess;

  constructor(args: readonly string[], { cwd, env = {}, main = MAIN, nodeArgs = [], input, shell }: CommandOptions) {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('THREADKEEPER_'));
    const command = [...nodeArgs, main, ...args];
    const [file, ...rest] =
      shell === undefined
        ? [process.execPath, ...command]
        : ['/bin/sh', '-c', shell, 'sh', process.execPath, ...command];
    const child = spawn(file ?? process.execPath, rest, {
      ...(cwd === undefined ? {} : { cwd }),
      env: { ...Object.fromEntries(inherited), ...env },
      stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    });
    child.stdin?.end(input);
    this.#child = child;
    child.stdout?.setEncoding('utf8').on('data', (text: string) => {
      this.stdout += text;
    });
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.stderr += text;
    });
    const killOnExit = (): void => void child.kill('SIGKILL');
    process.once('exit', killOnExit);
    this.ended = once(child, 'close').then(([exitCode]: readonly unknown[]) => {
      process.removeListener('exit', killOnExit);
      return typeof exitCode === 'number' ? exitCode : null;
    });
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get isReady(): boolean {
    return /^ready .*\n/m.test(this.stdout);
  }

  /** In order of the replicas; empty before the line `ready`, and without replicas. */
  get clientPorts(): readonly number[] {
    const ports = /^ready ports=([\d,]+)/m.exec(this.stdout)?.[1];
    return ports === undefined ? [] : ports.split(',').map(Number);
  }

  get connectString(): string {
    return this.clientPorts.map((port) => `127.0.0.1:${port}`).join(',');
  }

  /** Sends a signal and waits for the end. */
  signal(name: 'SIGTERM' | 'SIGINT' | 'SIGKILL' | 'SIGUSR2'): Promise<number | null> {
    this.#child.kill(name);
    return this.ended;
  }

  /** Resolves once it has applied its changed configuration file. */
  async reload(): Promise<void> {
    const { length } = this.stderr;
    this.#child.kill('SIGHUP');
    await eventually(() => /SIGHUP.* applied/.test(this.stderr.slice(length)), { withinMs: 120_000 });
    if (this.stderr.includes('SIGHUP, not applied', length)) throw new Error(this.stderr.slice(length));
  }

  /** As a reader that has seen enough, or has ended. */
  stopReading(): void {
    this.#child.stdout?.destroy();
  }

  /** SIGHUP, which does not end it. */
  hangUp(): void {
    this.#child.kill('SIGHUP');
  }

  /** As in a paused container. `kill9` still ends it. */
  freeze(): void {
    this.#child.kill('SIGSTOP');
  }

  /** For a process that has preloaded kills/few-descriptors.ts. */
  runOutOfDescriptors(): void {
    this.#child.kill('SIGUSR2');
  }

  /** Idempotent. */
  async kill9(): Promise<void> {
    await this.signal('SIGKILL');
  }
}
