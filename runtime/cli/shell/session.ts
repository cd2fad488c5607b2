/**
 * An interactive session of the shell: reads lines and runs one command after the other until `quit` or the end of the input.
 *
 * At a terminal there is a greeting, a prompt, Tab and a history. Output that arrives while a line is being edited, such as a watch
 * that fires, is written above the prompt, and the typed text stays. Input from a pipe may have any encoding in which files are
 * saved; then only results are printed.
 */

import { appendFileSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { clearLine, createInterface, cursorTo, type Interface } from 'node:readline';
import { UsageError } from '../base/asking.ts';
import { ExitCode } from '../base/exit-code.ts';
import { readInputLines } from '../base/input-lines.ts';
import { COMMON_OPTIONS, splitWords } from './command-line.ts';
import { COMMAND_NAMES, findCommand } from './commands.ts';
import type { Output } from './output.ts';
import { Shell, type ShellOptions } from './shell.ts';

/** How long Tab waits for the names of znodes. */
const COMPLETION_MS_MAX = 1000;

interface SessionStreams extends Pick<TerminalOptions, 'input' | 'output' | 'isInteractive'> {
  readonly env: NodeJS.ProcessEnv;
}

/** @returns the exit code of the last command */
export async function runShellSession(
  options: Omit<ShellOptions, keyof Output>,
  results: Output,
  streams: SessionStreams = standardStreams(),
): Promise<ExitCode> {
  const { env, isInteractive } = streams;
  const path = isInteractive ? historyPath(env) : null;
  const file = path === null ? null : new HistoryFile(path);
  let shell: Shell | null = null;
  const terminal = new Terminal({
    ...streams,
    results,
    history: file?.load() ?? [],
    complete: (line) => completeLine(line, shell),
  });
  const { out, err } = terminal;
  const running = new Shell({ ...options, out, err, printsSessionEvents: isInteractive });
  shell = running;
  if (isInteractive) out(`Connecting to ${options.server}\nWelcome to Threadkeeper! help lists the commands.`);
  running.open();
  try {
    await terminal.readLines(
      () => running.prompt,
      async (line) => {
        if (file !== null && !(await isSecret(line))) file.add(line);
        await running.runLine(line);
        return { isLast: running.hasQuit };
      },
    );
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    err(error.message);
    return ExitCode.usage;
  } finally {
    await running.close();
  }
  return running.exitCode;
}

function standardStreams(): SessionStreams {
  const { stdin: input, stdout: output, env } = process;
  return { input, output, env, isInteractive: input.isTTY === true && output.isTTY === true };
}

async function completeLine(line: string, shell: Shell | null): Promise<Completion> {
  const client = shell?.connectedClient ?? null;
  if (client === null) return await complete(line, null);
  const children = async (path: string): Promise<readonly string[]> =>
    (await client.getChildren(path, { signal: AbortSignal.timeout(COMPLETION_MS_MAX) })).children;
  return await complete(line, { children });
}

/** Whether the line has a command with a secret, anywhere in it. */
async function isSecret(line: string): Promise<boolean> {
  const [name = ''] = splitWords(line);
  return (await findCommand(name))?.isSecret === true || /\baddauth\b/i.test(line);
}

interface TerminalOptions {
  readonly input: NodeJS.ReadableStream;
  readonly output: NodeJS.WritableStream;
  /** Whether there is a prompt, and keys edit the line. */
  readonly isInteractive: boolean;
  /** Where results go. */
  readonly results: Output;
  /** Lines of earlier sessions, oldest first. */
  readonly history: readonly string[];
  readonly complete: (line: string) => Promise<Completion>;
}

class Terminal implements Output {
  readonly #options: TerminalOptions;
  /** Null for a pipe. */
  readonly #lines: Interface | null;
  #promptOf: () => string = () => '';
  #isPrompting = false;

  constructor(options: TerminalOptions) {
    this.#options = options;
    const { input, output, isInteractive, history } = options;
    const editing = {
      input,
      output,
      terminal: true,
      crlfDelay: Number.POSITIVE_INFINITY,
      // readline wants the newest first.
      history: history.toReversed(),
      historySize: Math.max(1, history.length * 2, 1000),
      completer: (line: string, callback: (error: Error | null, result: [string[], string]) => void): void => {
        const offer = ({ offers, fragment }: Completion): void => callback(null, [[...offers], fragment]);
        options.complete(line).then(offer, () => offer({ offers: [], fragment: '' }));
      },
    };
    this.#lines = isInteractive ? createInterface(editing) : null;
  }

  readonly out = (text: string | Uint8Array): void => this.#abovePrompt(() => this.#options.results.out(text));
  readonly err = (text: string): void => this.#abovePrompt(() => this.#options.results.err(text));

  /**
   * Passes each line to `onLine` until the input ends or `onLine` returns `isLast`.
   * @param promptOf  makes the prompt for each line, at a terminal
   * @throws UsageError for a line that is not valid UTF-8
   */
  async readLines(
    promptOf: () => string,
    onLine: (line: string) => Promise<{ readonly isLast: boolean }>,
  ): Promise<void> {
    this.#promptOf = promptOf;
    this.#prompt();
    for await (const line of this.#lines ?? linesOf(this.#options.input)) {
      this.#isPrompting = false;
      const { isLast } = await onLine(line);
      if (isLast) break;
      this.#prompt();
    }
    this.#isPrompting = false;
    this.#lines?.close();
  }

  #prompt(): void {
    if (this.#lines === null) return;
    this.#lines.setPrompt(this.#promptOf());
    this.#lines.prompt();
    this.#isPrompting = true;
  }

  #abovePrompt(write: () => void): void {
    if (!this.#isPrompting || this.#lines === null) {
      write();
      return;
    }
    const { output } = this.#options;
    cursorTo(output, 0);
    clearLine(output, 0);
    write();
    // The prompt shows the connection's state, which may be what just changed.
    this.#lines.setPrompt(this.#promptOf());
    this.#lines.prompt(true);
  }
}

/** As in zkCli, a carriage return alone also ends a line: old programs write no line feed. */
async function* linesOf(input: NodeJS.ReadableStream): AsyncGenerator<string> {
  for await (const lines of readInputLines(input)) for (const { text } of lines) yield* text.split('\r');
}

interface ZnodeNames {
  /** The names of a znode's children. */
  children(path: string): Promise<readonly string[]>;
}

/** `offers` are replacements for `fragment`, the end of the line. */
interface Completion {
  readonly offers: readonly string[];
  readonly fragment: string;
}

export const OFFERS_MAX = 200;

/**
 * What Tab offers: names of commands, options of the current command, and paths of znodes. For paths it asks the server once, for
 * the children of one znode. It offers at most `OFFERS_MAX`, and nothing after a failure or without a connection.
 *
 * @param line  up to the cursor
 * @param znodes  null without a connection
 */
export async function complete(line: string, znodes: ZnodeNames | null): Promise<Completion> {
  const fragment = /\S*$/.exec(line)?.[0] ?? '';
  const before = line.slice(0, line.length - fragment.length).trim();
  const offers = before === '' ? commandsLike(fragment) : await argumentsLike(before, fragment, znodes);
  return { offers: offers.slice(0, OFFERS_MAX), fragment };
}

function commandsLike(fragment: string): readonly string[] {
  // A command is complete, so a space follows.
  return [...COMMAND_NAMES, 'help'].filter((name) => name.startsWith(fragment)).map((name) => `${name} `);
}

async function argumentsLike(before: string, fragment: string, znodes: ZnodeNames | null): Promise<readonly string[]> {
  const [name = ''] = before.split(/\s+/);
  if (name === 'help') return commandsLike(fragment);
  const command = await findCommand(name);
  if (command === undefined) return [];
  if (fragment.startsWith('-')) {
    const options = [...command.options.map((option) => `-${option.name}`), COMMON_OPTIONS.json, '--help'];
    return options.filter((option) => option.startsWith(fragment)).map((option) => `${option} `);
  }
  return command.takesPath === true && fragment.startsWith('/') ? await znodesLike(fragment, znodes) : [];
}

/** For `/a/b/c`: the children of `/a/b` whose names begin with `c`. */
async function znodesLike(fragment: string, znodes: ZnodeNames | null): Promise<readonly string[]> {
  if (znodes === null) return [];
  const slash = fragment.lastIndexOf('/');
  const parent = slash === 0 ? '/' : fragment.slice(0, slash);
  const prefix = fragment.slice(slash + 1);
  try {
    const children = await znodes.children(parent);
    const base = parent === '/' ? '/' : `${parent}/`;
    return children
      .filter((child) => child.startsWith(prefix) && !/\s/.test(child))
      .sort()
      .map((child) => base + child);
  } catch {
    return [];
  }
}

export const HISTORY_LINES_MAX = 1000;
const OWNER_ONLY = { mode: 0o600 } as const;

/** @returns the path of the file; null if the history is off */
export function historyPath(env: NodeJS.ProcessEnv): string | null {
  const wanted = env.THREADKEEPER_CLI_HISTORY;
  if (wanted !== undefined) return ['', '0', 'off', 'no', 'false'].includes(wanted.toLowerCase()) ? null : wanted;
  const { XDG_STATE_HOME: stateHome } = env;
  // The XDG specification says to ignore relative paths.
  const base = stateHome?.startsWith('/') === true ? stateHome : join(homedir(), '.local', 'state');
  return join(base, 'threadkeeper', 'cli_history');
}

/**
 * The commands typed at the prompt in earlier sessions, for the arrow keys: one per line, oldest first, in
 * `$XDG_STATE_HOME/threadkeeper/cli_history` (`~/.local/state/…`), readable only by its owner.
 * `THREADKEEPER_CLI_HISTORY` names another file; `off` keeps none.
 *
 * Lines that begin with a space are not kept, and neither are those with a secret. At most `HISTORY_LINES_MAX` are kept. If the
 * file cannot be read or written, the shell works without a history.
 */
export class HistoryFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** @returns the lines, oldest first; shortens a file that has more than twice the limit */
  load(): readonly string[] {
    try {
      const lines = readFileSync(this.#path, 'utf8')
        .split('\n')
        .filter((line) => line !== '');
      const kept = lines.slice(-HISTORY_LINES_MAX);
      if (lines.length > 2 * HISTORY_LINES_MAX) this.#replace(kept);
      return kept;
    } catch {
      return [];
    }
  }

  /** Appends the line immediately, so that it survives a crash. */
  add(line: string): void {
    if (line.startsWith(' ') || line.trim() === '') return;
    try {
      mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
      appendFileSync(this.#path, `${line.trim()}\n`, OWNER_ONLY);
    } catch {
      // The shell works without a history.
    }
  }

  #replace(lines: readonly string[]): void {
    const next = `${this.#path}.${process.pid}`;
    writeFileSync(next, `${lines.join('\n')}\n`, OWNER_ONLY);
    renameSync(next, this.#path);
  }
}
