/** docs/appendix/commands.md: the help of every command, from its declaration. */

import type { Command } from 'commander';
import { ExitCode } from '../../runtime/cli/base/exit-code.ts';
import { declareProgram } from '../../runtime/cli/program.ts';

const HEAD = `# Commands

Run \`npx threadkeeper …\`, or \`npx tk …\` for short. Add \`--help\` to a command to see its part of this page. Without \`--json\`, a retry, redrive or pause that changes nothing says why on standard error.

## Choosing the process

The commands with \`--pid\` in their first line talk to a running process, through [its control socket](security.md#the-control-socket). They choose the [app](apps.md#commands) of the current folder, or the process that its configuration describes, or else the one on port 2181. Use \`--client-port P\` or \`--pid PID\` to choose another. If several processes match, the command lists them and does nothing.

## Positions

A POSITION is \`start\`, \`end\`, an offset, an age (\`15m\`) or a time. Write a time in ISO 8601, as a date with the month's name, or as Unix time in milliseconds. Seconds or microseconds would count as an offset. A time is in UTC unless it has a UTC offset. Ambiguous values, such as \`01.02.2024\`, are rejected.
`;

const EXIT_CODES: Readonly<Record<keyof typeof ExitCode, string>> = {
  ok: 'success',
  failure: 'the command failed',
  usage: 'invalid command line or configuration',
  cannotConnect: 'cannot connect',
  pluginFailed: 'a plugin failed to load',
  commandNotFound: 'unknown command in `cli`',
};

/** Most commands have these, so they appear only in a command's first line. */
const COMMON = ['--client-port', '--pid'];

export function commandsPage(): string {
  const groups = subcommandsOf(declareProgram(null, () => {}));
  const index = groups.map((command) => `| [\`${command.name()}\`](#${command.name()}) | ${command.description()} |`);
  const meanings = new Map(Object.entries(EXIT_CODES));
  const codes = Object.entries(ExitCode).map(([name, code]) => `| ${code} | ${meanings.get(name)} |`);
  return [
    HEAD,
    `## Exit codes\n\n| code | meaning |\n|---|---|\n${codes.join('\n')}\n`,
    `## All commands\n\n| command | does |\n|---|---|\n${index.join('\n')}\n`,
    ...groups.flatMap((command) => sectionsOf(command, [command.name()])),
  ].join('\n');
}

/** In the order of the help. Its own entry `help` is not among the declared commands. */
function subcommandsOf(parent: Command): readonly Command[] {
  const visible = parent.createHelp().visibleCommands(parent);
  return visible.filter((command) => parent.commands.includes(command));
}

function sectionsOf(command: Command, words: readonly string[]): readonly string[] {
  const description = command.description();
  const parts = [
    `${words.length === 1 ? '##' : '###'} ${words.join(' ')}`,
    `${description.charAt(0).toUpperCase()}${description.slice(1)}.`,
    command.commands.length === 0 ? textBlock(usageOf(command)) : '',
    parametersOf(command),
    textBlock(textAfterHelp(command)),
  ];
  const own = `${parts.filter((part) => part !== '').join('\n\n')}\n`;
  return [own, ...subcommandsOf(command).flatMap((one) => sectionsOf(one, [...words, one.name()]))];
}

function usageOf(command: Command): string {
  const common = command.options.filter(({ long = '' }) => COMMON.includes(long) && choosesProcess(command));
  const options = [...common.map(({ flags }) => `[${flags}]`), '[options]'].join(' ');
  return command.createHelp().commandUsage(command).replaceAll('[options]', options).replaceAll(/^ +/gm, '');
}

function choosesProcess({ options }: Command): boolean {
  return options.some(({ long }) => long === '--pid');
}

function parametersOf(command: Command): string {
  const help = command.createHelp();
  const options = command.options.filter(
    ({ hidden, long = '' }) => !hidden && !(COMMON.includes(long) && choosesProcess(command)),
  );
  const rows = [
    ...help.visibleArguments(command).map((one) => [help.argumentTerm(one), help.argumentDescription(one)]),
    ...options.map((one) => [help.optionTerm(one), help.optionDescription(one)]),
  ].map(([term = '', meaning = '']) => `| \`${inCell(term)}\` | ${inCell(meaning).replaceAll('<', '\\<')} |`);
  return rows.length === 0 ? '' : ['| parameter | meaning |', '|---|---|', ...rows].join('\n');
}

/** Commander hands out the text of `addHelpText` only by printing the whole help. */
function textAfterHelp(command: Command): string {
  let printed = '';
  command.configureOutput({
    writeOut: (text) => {
      printed += text;
    },
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return printed.slice(command.helpInformation().length).trim();
}

const inCell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('\n', ' ');
const textBlock = (text: string): string => (text === '' ? '' : `\`\`\`text\n${text}\n\`\`\``);
