/**
 * All commands of the shell by name, and the help on them. As in zkCli, names are case-sensitive. A command's file is loaded when the
 * command runs, because most processes run a single one.
 */

import type { Command, CommandResult, CommandTable } from './command.ts';
import { describeOptions } from './command-line.ts';

type LoadGroup = () => Promise<CommandTable>;

const loadAccess: LoadGroup = async () => (await import('./commands/access.ts')).ACCESS_COMMANDS;
const loadEnsemble: LoadGroup = async () => (await import('./commands/ensemble.ts')).ENSEMBLE_COMMANDS;
const loadPast: LoadGroup = async () => (await import('./commands/past.ts')).PAST_COMMANDS;
const loadQuota: LoadGroup = async () => (await import('./commands/quota.ts')).QUOTA_COMMANDS;
const loadRead: LoadGroup = async () => (await import('./commands/read.ts')).READ_COMMANDS;
const loadShell: LoadGroup = async () => (await import('./commands/shell.ts')).SHELL_COMMANDS;
const loadWrite: LoadGroup = async () => (await import('./commands/write.ts')).WRITE_COMMANDS;

/** In zkCli's order, which is that of character codes. at, blame and diff are ours. */
const GROUP_OF: Readonly<Record<string, LoadGroup>> = {
  addWatch: loadRead,
  addauth: loadAccess,
  at: loadPast,
  blame: loadPast,
  close: loadShell,
  config: loadEnsemble,
  connect: loadShell,
  create: loadWrite,
  delete: loadWrite,
  deleteall: loadWrite,
  delquota: loadQuota,
  diff: loadPast,
  get: loadRead,
  getAcl: loadAccess,
  getAllChildrenNumber: loadRead,
  getEphemerals: loadRead,
  history: loadShell,
  listquota: loadQuota,
  ls: loadRead,
  printwatches: loadShell,
  quit: loadShell,
  reconfig: loadEnsemble,
  redo: loadShell,
  removewatches: loadRead,
  set: loadWrite,
  setAcl: loadAccess,
  setquota: loadQuota,
  stat: loadRead,
  sync: loadWrite,
  version: loadShell,
  whoami: loadAccess,
};

/** Second names that newer versions of zkCli have. */
const ALIASES: Readonly<Record<string, string>> = { exit: 'quit' };

export const COMMAND_NAMES: readonly string[] = Object.keys(GROUP_OF);

/** @returns undefined if there is no such command */
export async function findCommand(name: string): Promise<Command | undefined> {
  const known = Object.hasOwn(ALIASES, name) ? ALIASES[name] : name;
  if (known === undefined || !Object.hasOwn(GROUP_OF, known)) return undefined;
  return (await GROUP_OF[known]?.())?.[known];
}

/** All commands, in the order of `COMMAND_NAMES`. */
async function loadCommands(): Promise<readonly (readonly [name: string, command: Command])[]> {
  const commands: (readonly [string, Command])[] = [];
  for (const name of COMMAND_NAMES) {
    const command = await findCommand(name);
    if (command !== undefined) commands.push([name, command]);
  }
  return commands;
}

/** One line for each command, as zkCli lists them. */
export async function describeCommands(): Promise<string> {
  return (await loadCommands()).map(([, { usage }]) => `\t${usage}`).join('\n');
}

/** `help`: every command and what it does. */
export async function helpOnCommands(): Promise<CommandResult> {
  const commands = await loadCommands();
  return {
    text: () => [
      ...commands.map(([, { usage, summary }]) => `  ${usage}\n      ${summary}`),
      'COMMAND -h explains a command. Every command takes --json.',
    ],
    json: () => ({ commands: commands.map(([name, command]) => describe(name, command)) }),
  };
}

/** `COMMAND -h`: everything about one command. */
export function helpOnCommand(name: string, command: Command): CommandResult {
  const { usage, summary, options, example, json } = command;
  const lines = [`Usage: ${usage}`, '', summary.charAt(0).toUpperCase() + summary.slice(1)];
  if (options.length > 0) lines.push('', 'Options:', describeOptions(options));
  lines.push('', 'With --json:', ` ${json}`, '', 'Example:', ` ${example}`);
  return { text: () => lines, json: () => describe(name, command) };
}

function describe(name: string, { usage, summary, example, json }: Command) {
  return { name, usage, summary, example, json };
}
