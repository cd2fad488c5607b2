/** What a command of the shell is, what it may use, and what it returns. */

import type { JsonObject, JsonShapes } from '../../app/api/requests/json-shapes.ts';
import type { Client } from '../../client/client.ts';
import type { Past } from '../../client/watches/past.ts';
import type { WatchListener } from '../../client/watches/watches.ts';
import { CommandError } from './command-error.ts';

export interface OptionSpec {
  /** Without the dash. */
  readonly name: string;
  /** What its value is called; undefined: it takes no value. */
  readonly value?: string;
  readonly describe: string;
}

export interface ParsedArguments {
  readonly operands: readonly string[];
  has(option: string): boolean;
  value(option: string): string | undefined;
}

/** The result in two forms; only the requested one is made. */
export interface CommandResult {
  /** What zkCli prints on stdout, line by line; data are printed as bytes. */
  readonly text: () => readonly (string | Uint8Array)[];
  /** What zkCli prints on stderr although the command succeeded. */
  readonly notes?: readonly string[];
  /** One document, of the shape that the command's `json` describes. */
  readonly json: (shapes: JsonShapes) => JsonObject;
}

export interface CommandContext {
  /** The client, connected. @throws CommandError if no server can be reached, or after `close` */
  client(): Promise<Client>;
  /** Answers questions about the past: the client, or the files of a data directory. @throws as `client` */
  past(): Promise<Past>;
  /** Prints the events of watches that commands set. */
  readonly onWatch: WatchListener;
  /** Call it for each ephemeral znode created: a single command then leaves its session open. */
  onEphemeral(): void;
  /** Prints a warning on stderr, or with --json adds it to the document's `warnings`. */
  warn(text: string): void;
  readonly shell: ShellControl;
}

/** What commands can do to the shell itself. */
export interface ShellControl {
  /** Opens a new session; null means the current connect string. @returns the connect string */
  connect(server: string | null): Promise<string>;
  close(): Promise<void>;
  quit(): void;
  printsWatches: boolean;
  /** All lines entered in this run of the shell, oldest first; the current line is the last. */
  readonly history: readonly string[];
  /** Runs another line in place of the current one. */
  run(line: string): Promise<CommandResult>;
}

export interface Command {
  /** As zkCli prints it: name, options, operands. */
  readonly usage: string;
  /** What it does, in one line. */
  readonly summary: string;
  readonly options: readonly OptionSpec[];
  /** Names of options of which only one may be given. */
  readonly exclusive?: readonly string[];
  /** With fewer operands, the usage is printed. */
  readonly operandsMin: number;
  /** With more operands, the usage is printed. Default: more are ignored. */
  readonly operandsMax?: number;
  /** The usage printed after a mistake also explains the options (zkCli 3.9 does so for get and set). */
  readonly explainsOptions?: boolean;
  /** The operands are paths of znodes: Tab completes them. */
  readonly takesPath?: boolean;
  /** The line contains a secret and is kept in no history. */
  readonly isSecret?: boolean;
  /** A line that works as it is. */
  readonly example: string;
  /** The shape of its JSON document. */
  readonly json: string;
  run(context: CommandContext, args: ParsedArguments): Promise<CommandResult> | CommandResult;
}

export type CommandTable = Readonly<Record<string, Command>>;

export const STAT_OPTION: OptionSpec = { name: 's', describe: 'Print znode stats additionally' };
export const WATCH_OPTION: OptionSpec = { name: 'w', describe: 'Watch for changes on the znode' };
export const BASE64_OPTION: OptionSpec = { name: 'b', describe: 'Output data in base64 format' };
export const HEXDUMP_OPTION: OptionSpec = { name: 'x', describe: 'Output data in hexdump format' };
export const VERSION_OPTION: OptionSpec = {
  name: 'v',
  value: 'version',
  describe: 'Refuse unless the znode has this version',
};

/** An operand that `operandsMin` guarantees. */
export function operand({ operands }: ParsedArguments, index: number): string {
  const value = operands[index];
  if (value === undefined) throw new RangeError(`operand ${index} is beyond the command's operandsMin`);
  return value;
}

/** @throws CommandError with this message unless the text is a whole number */
export function parseNumber(text: string, message: string): number {
  const value = Number(text);
  if (/^\s*[+-]?\d+\s*$/.test(text) && Number.isSafeInteger(value)) return value;
  throw new CommandError(message);
}

/** The number after `-v`; -1 (any version) without it. */
export function parseVersion(args: ParsedArguments): number {
  const text = args.value('v');
  return text === undefined ? -1 : parseNumber(text, `-v takes a number, not "${text}"`);
}
