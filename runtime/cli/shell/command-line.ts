/**
 * Reads a line of the shell: its words, the options that every command has, and those of one command.
 *
 * Options are read as commons-cli's DefaultParser reads them for zkCli: one dash and a letter, alone or together (`-se`), or
 * one dash and a longer name (`-file`), before, between or after the operands. A value follows `=`, or is the rest of the word,
 * or the next word unless that is an option. `--` ends the options. Unlike commons-cli, a negative number is an operand where
 * no option waits for a value.
 */

import { nearestNames } from '../../../core/kit/nearest-name.ts';
import type { Command, OptionSpec, ParsedArguments } from './command.ts';
import { CommandError, usageError } from './command-error.ts';

/** Options of every command. They have two dashes, which no option of zkCli has. */
export const COMMON_OPTIONS = { json: '--json', help: ['-h', '--help', '-?'] } as const;

const WORD = /\s*("[^"]*"|'[^']*'|\S+)\s*/gs;

/**
 * Splits a line into words at white space. "…" and '…' hold words together and are removed. As in zkCli, an unclosed quote is an
 * ordinary character, and there is no escape character.
 */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  for (const [, word = ''] of line.matchAll(WORD)) {
    const quoted = /^(['"])(.*)\1$/s.exec(word);
    words.push(quoted?.[2] ?? word);
  }
  return words;
}

interface CommonOptions {
  /** The other words. */
  readonly words: readonly string[];
  readonly wantsJson: boolean;
  readonly wantsHelp: boolean;
}

/** Separates the options that every command has from the other words; what follows `--` stays as it is. */
export function takeCommonOptions(words: readonly string[]): CommonOptions {
  const end = words.indexOf('--');
  const options = end < 0 ? words : words.slice(0, end);
  const isHelp = (word: string): boolean => COMMON_OPTIONS.help.some((option) => option === word);
  const isCommon = (word: string): boolean => word === COMMON_OPTIONS.json || isHelp(word);
  const rest = end < 0 ? [] : words.slice(end);
  return {
    words: [...options.filter((word) => !isCommon(word)), ...rest],
    wantsJson: options.includes(COMMON_OPTIONS.json),
    wantsHelp: options.some(isHelp),
  };
}

/** @throws CommandError, with the command's usage, for an unknown option or a wrong number of operands */
export function parseArguments(command: Command, words: readonly string[]): ParsedArguments {
  let args: ParsedArguments;
  try {
    args = parseFlags(command, words);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    const { message, code, exitCode } = error;
    throw new CommandError(message, { code, exitCode, shown: `${message}\n${describeUsage(command)}` });
  }
  const { length } = args.operands;
  if (length >= command.operandsMin && length <= (command.operandsMax ?? Number.POSITIVE_INFINITY)) return args;
  throw usageError(describeUsage(command));
}

/** The usage printed after a mistake. For some commands zkCli 3.9 explains the options there too. */
function describeUsage({ usage, options, explainsOptions }: Command): string {
  return explainsOptions === true ? `${usage}\n${describeOptions(options)}\n` : usage;
}

/** ` -v <arg>   Set with an expected version`, sorted by name, as commons-cli prints them. */
export function describeOptions(options: readonly OptionSpec[]): string {
  const rows = options
    .map(({ name, value, describe: text }) => [` -${name}${value === undefined ? '' : ` <${value}>`}`, text] as const)
    .sort(([a], [b]) => (a.toLowerCase() < b.toLowerCase() ? -1 : 1));
  const width = Math.max(...rows.map(([head]) => head.length));
  return rows.map(([head, text]) => `${head.padEnd(width)}   ${text}`).join('\n');
}

/** @throws CommandError for an unknown option, a missing value, or two options that exclude each other */
export function parseFlags(
  { options, exclusive = [] }: Pick<Command, 'options' | 'exclusive'>,
  words: readonly string[],
): ParsedArguments {
  const known = new Map(options.map((option) => [option.name, option]));
  const operands: string[] = [];
  const found = new Map<string, string>();

  const isOption = (word: string): boolean => {
    if (!/^-./.test(word)) return false;
    const name = word.slice(1).split('=', 1)[0] ?? '';
    return known.has(name) || known.has(name.charAt(0)) || word.startsWith('--');
  };
  const add = (name: string, value: string): void => {
    const other = exclusive.includes(name) ? exclusive.find((each) => each !== name && found.has(each)) : undefined;
    if (other !== undefined) {
      throw usageError(
        `The option '${name}' was specified but an option from this group has already been selected: '${other}'`,
      );
    }
    if (!found.has(name)) found.set(name, value);
  };

  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? '';
    if (word === '--') {
      operands.push(...words.slice(at + 1));
      break;
    }
    if (!/^-./.test(word) || (/^-\d+$/.test(word) && !known.has(word.slice(1)))) {
      operands.push(word);
      continue;
    }
    for (const { option, inline } of splitOptions(word, known)) {
      const next = words[at + 1];
      if (option.value === undefined) add(option.name, '');
      else if (inline !== null) add(option.name, inline);
      else if (next !== undefined && next !== '--' && !isOption(next)) {
        add(option.name, next);
        at += 1;
      } else throw usageError(`Missing argument for option: ${option.name}`);
    }
  }
  return { operands, has: (name) => found.has(name), value: (name) => found.get(name) };
}

interface FoundOption {
  readonly option: OptionSpec;
  /** The value, if the same word has it. */
  readonly inline: string | null;
}

/** The options in one word: `-file`, `-file=x`, `-se`, `-t5`. */
function splitOptions(word: string, known: ReadonlyMap<string, OptionSpec>): readonly FoundOption[] {
  const text = word.slice(1);
  const equals = text.indexOf('=');
  const whole = known.get(equals < 0 ? text : text.slice(0, equals));
  if (whole !== undefined && (equals < 0 || whole.value !== undefined)) {
    return [{ option: whole, inline: equals < 0 ? null : text.slice(equals + 1) }];
  }
  const found: FoundOption[] = [];
  for (let at = 0; at < text.length; at++) {
    const option = known.get(text.charAt(at));
    if (option === undefined) throw unrecognized(word, known);
    const rest = text.slice(at + 1);
    const hasInline = option.value !== undefined && rest !== '';
    found.push({ option, inline: hasInline ? rest : null });
    if (hasInline) break;
  }
  return found;
}

function unrecognized(word: string, known: ReadonlyMap<string, OptionSpec>): CommandError {
  const names = [...known.keys()].filter((name) => name.length > 1).map((name) => `-${name}`);
  return usageError(`Unrecognized option: ${word}${didYouMean(word, [...names, COMMON_OPTIONS.json, '--help'])}`);
}

/** `\nDid you mean a or b?`, or nothing. */
export function didYouMean(word: string, known: readonly string[]): string {
  const near = nearestNames(word, known);
  return near.length === 0 ? '' : `\nDid you mean ${near.join(' or ')}?`;
}
