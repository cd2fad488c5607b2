/**
 * `threadkeeper history`: the past of a replica from the files of its data directory, without a server or beside a running one. The
 * commands are at, diff and blame, as in the shell; without a command it prints how far back the files go. Nothing is changed.
 *
 * The last entries of a log may never have been committed: to see only what was, ask the running ensemble with `threadkeeper cli`.
 */

import { existsSync, readdirSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import type { Blame, DataTree, PathChange, Row } from '../../core/ensemble/index.ts';
import { EnsembleError } from '../../core/kit/errors.ts';
import { epochMsOf } from '../../core/kit/given-time.ts';
import { formatZxid, toZxid, type Zxid } from '../../core/kit/zxid.ts';
import { JSON_SHAPES } from '../app/api/requests/json-shapes.ts';
import { checkPath } from '../client/requests/path.ts';
import type { DiffOptions, Past, PastView, When } from '../client/watches/past.ts';
import { HistoryReader, type HistorySpan } from '../ensemble/files.ts';
import { type HistoryDirectories, VERSION_DIRECTORY } from '../ensemble/replicas.ts';
import { nodeFileSystem } from '../kit/files/file-system.ts';
import { DataDirectoryError, isStorageError } from '../kit/files/storage-errors.ts';
import { ExitCode } from './base/exit-code.ts';
import type { CommandResult } from './shell/command.ts';
import { CommandError, describeFailure, errorJson, usageError } from './shell/command-error.ts';
import { parseArguments, takeCommonOptions } from './shell/command-line.ts';
import { PAST_COMMANDS } from './shell/commands/past.ts';
import { helpOnCommand } from './shell/commands.ts';

interface HistoryWhere {
  readonly directory: string;
  /** Directory of the logs, in the same layout. Default: `directory`. */
  readonly logDirectory?: string | undefined;
  /** Which replica of an ensemble. Default: the one with the lowest number. */
  readonly replica?: number | undefined;
}

interface HistoryFlags {
  readonly replica?: number;
  readonly logDir?: string;
  readonly json: boolean;
}

/**
 * @param given  a command with its operands; empty: print how far back the files go
 * @returns the exit code
 */
export async function runHistory(
  directory: string,
  given: readonly string[],
  { replica, logDir: logDirectory, json }: HistoryFlags,
): Promise<ExitCode> {
  const { words, wantsJson, wantsHelp } = takeCommonOptions(given);
  const where = { directory, logDirectory, replica };
  const isJson = json || wantsJson;
  try {
    print(await runPastCommand(words, { where, wantsHelp }), isJson);
    return ExitCode.ok;
  } catch (error) {
    const shown = isStorageError(error) ? new CommandError(error.message) : error;
    const failure = describeFailure(shown);
    console.error(isJson ? JSON.stringify(errorJson(shown, failure)) : failure.shown);
    return shown instanceof CommandError && shown.code === 'USAGE' ? ExitCode.usage : failure.exitCode;
  }
}

async function runPastCommand(
  [name, ...rest]: readonly string[],
  { where, wantsHelp }: { readonly where: HistoryWhere; readonly wantsHelp: boolean },
): Promise<CommandResult> {
  const command = name !== undefined && Object.hasOwn(PAST_COMMANDS, name) ? PAST_COMMANDS[name] : undefined;
  if (name !== undefined && command === undefined) {
    throw usageError(`unknown command ${name}: use ${Object.keys(PAST_COMMANDS).join(', ')}, or no command`);
  }
  if (name !== undefined && command !== undefined && wantsHelp) return helpOnCommand(name, command);
  const args = command === undefined ? null : parseArguments(command, rest);
  const reader = new HistoryReader({
    fileSystem: nodeFileSystem,
    place: findHistory(where),
    tree: { extendedTypes: true },
  });
  const past = new FilePast(reader);
  if (command === undefined || args === null) return describeSpan(reader.span(past.end));
  return await command.run({ past: async () => past }, args);
}

function describeSpan({ oldestZxid, oldestTime, lastZxid }: HistorySpan): CommandResult {
  const since = oldestTime === null ? '' : ` ${new Date(oldestTime).toISOString()}`;
  return {
    text: () => [`oldest  ${formatZxid(oldestZxid)}${since}`, `last    ${formatZxid(lastZxid)}`],
    json: () => ({ oldestZxid: formatZxid(oldestZxid), oldestTime, lastZxid: formatZxid(lastZxid) }),
  };
}

function print({ text, json }: CommandResult, isJson: boolean): void {
  if (isJson) return console.log(JSON.stringify(json(JSON_SHAPES)));
  for (const line of text()) {
    process.stdout.write(line);
    process.stdout.write('\n');
  }
}

/** The past of one replica, read from its files. */
export class FilePast implements Past {
  readonly #reader: HistoryReader;
  readonly #end: Zxid;

  constructor(reader: HistoryReader) {
    this.#reader = reader;
    this.#end = reader.lastZxid();
  }

  get end(): Zxid {
    return this.#end;
  }

  at(when: When): PastView {
    const tree = (): DataTree => this.#reader.treeAt(this.#zxid(when), this.#end);
    return {
      zxid: async () => this.#zxid(when),
      getData: async (path) => {
        const past = tree();
        const row = find(past, path);
        const data = past.data(row);
        return { data: data === null ? null : Buffer.from(data), stat: past.stat(row) };
      },
      getChildren: async (path) => {
        const past = tree();
        const row = find(past, path);
        return { children: past.childNames(row), stat: past.stat(row) };
      },
      exists: async (path) => {
        checkPath(path);
        const past = tree();
        const row = past.find(path);
        return row < 0 ? null : past.stat(row);
      },
    };
  }

  async diff(from: When, to?: When, { path = '/' }: DiffOptions = {}): Promise<readonly PathChange[]> {
    checkPath(path);
    const question = { from: this.#zxid(from), to: to === undefined ? this.#end : this.#zxid(to), path };
    return this.#reader.diff(question, this.#end).map(({ change }) => change);
  }

  async blame(path: string): Promise<Blame> {
    const present = await this.at(this.#end).exists(path);
    return this.#reader.blame(path, present, this.#end).blame;
  }

  #zxid(when: When): Zxid {
    return typeof when === 'number' ? toZxid(when) : this.#reader.zxidAt(epochMsOf(when), this.#end);
  }
}

function find(tree: DataTree, path: string): Row {
  checkPath(path);
  const row = tree.find(path);
  if (row < 0) throw new EnsembleError('NO_NODE', path);
  return row;
}

/**
 * Finds the files of one replica.
 * @param directory  the data directory of a server or an ensemble, the folder of one replica in it, or a version-2
 * @throws DataDirectoryError if it finds no history
 */
export function findHistory({ directory, logDirectory = directory, replica }: HistoryWhere): HistoryDirectories {
  const snapshots = resolve(directory);
  const logs = resolve(logDirectory);
  const folder = folderOf(snapshots, replica);
  const below = (root: string): string => join(root, folder);
  const place = { snapshots: below(snapshots), logs: below(logs) };
  for (const path of [place.snapshots, place.logs]) {
    if (!existsSync(path)) throw new DataDirectoryError(path, 'no such directory');
  }
  return place;
}

/** The path from the directory to the replica's files. */
function folderOf(directory: string, replica: number | undefined): string {
  if (replica !== undefined) return join(String(replica), VERSION_DIRECTORY);
  if (basename(directory) === VERSION_DIRECTORY) return '.';
  const names = existsSync(directory) ? readdirSync(directory) : [];
  if (names.includes(VERSION_DIRECTORY)) return VERSION_DIRECTORY;
  const numbers = names.filter((name) => /^\d{1,3}$/.test(name)).map(Number);
  const first = numbers
    .sort((a, b) => a - b)
    .find((each) => existsSync(join(directory, String(each), VERSION_DIRECTORY)));
  if (first !== undefined) return join(String(first), VERSION_DIRECTORY);
  const advice = 'name the dataDir of a server or an ensemble, or a version-2 folder';
  throw new DataDirectoryError(directory, `neither it nor a numbered folder has ${VERSION_DIRECTORY}: ${advice}`);
}
