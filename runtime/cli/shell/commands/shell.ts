/** Commands that control the shell itself: history, redo, printwatches, connect, close, quit, version. */

import type { JsonObject } from '../../../app/api/requests/json-shapes.ts';
import { readVersion } from '../../../kit/package-version.ts';
import { type Command, type CommandResult, type CommandTable, operand, parseNumber } from '../command.ts';
import { usageError } from '../command-error.ts';
import { splitWords } from '../command-line.ts';

/** As many as in zkCli. */
const HISTORY_SHOWN = 11;

const history: Command = {
  usage: 'history',
  summary: 'print the command history with numbers',
  options: [],
  operandsMin: 0,
  example: 'history',
  json: '{"commands": [{"number", "line"}]}',
  run(context) {
    const lines = context.shell.history;
    const first = Math.max(0, lines.length - HISTORY_SHOWN);
    const shown = lines.slice(first).map((line, index) => ({ number: first + index, line }));
    return {
      text: () => shown.map(({ number, line }) => `${number} - ${line}`),
      json: () => ({ commands: shown }),
    };
  },
};

const redo: Command = {
  usage: 'redo cmdno',
  summary: 'run a command from the history again',
  options: [],
  operandsMin: 1,
  example: 'redo 3',
  json: 'as for the repeated command',
  async run(context, args) {
    const number = parseNumber(operand(args, 0), 'redo takes the number of a command, see history');
    const line = context.shell.history[number];
    const isItself = number === context.shell.history.length - 1;
    if (line === undefined || isItself) throw usageError('Command index out of range');
    if (splitWords(line)[0] === 'redo') throw usageError('No redoing redos');
    return await context.shell.run(line);
  },
};

const printwatches: Command = {
  usage: 'printwatches on|off',
  summary: 'switch the printing of watch events on or off; without an argument, show the state',
  options: [],
  operandsMin: 0,
  example: 'printwatches off',
  json: '{"printwatches": "on" | "off"}',
  run({ shell }, { operands }) {
    const [choice] = operands;
    if (choice !== undefined && choice !== 'on' && choice !== 'off') throw usageError(printwatches.usage);
    if (choice !== undefined) shell.printsWatches = choice === 'on';
    const state = shell.printsWatches ? 'on' : 'off';
    return {
      text: () => (choice === undefined ? [`printwatches is ${state}`] : []),
      json: () => ({ printwatches: state }),
    };
  },
};

const connect: Command = {
  usage: 'connect host:port',
  summary: 'open a new session, with these servers or the current ones',
  options: [],
  operandsMin: 0,
  example: 'connect 10.0.0.1:2181,10.0.0.2:2181/app',
  json: '{"server"}',
  async run({ shell }, { operands }) {
    const server = await shell.connect(operands[0] ?? null);
    return silent({ server });
  },
};

const close: Command = {
  usage: 'close',
  summary: 'close the session; connect opens a new one',
  options: [],
  operandsMin: 0,
  example: 'close',
  json: '{"closed": true}',
  async run({ shell }) {
    await shell.close();
    return silent({ closed: true });
  },
};

const quit: Command = {
  usage: 'quit',
  summary: 'close the session and exit',
  options: [],
  operandsMin: 0,
  example: 'quit',
  json: '{"quit": true}',
  run({ shell }) {
    shell.quit();
    return silent({ quit: true });
  },
};

const version: Command = {
  usage: 'version',
  summary: 'print the version of this program',
  options: [],
  operandsMin: 0,
  operandsMax: 0,
  example: 'version',
  json: '{"version"}',
  run() {
    const text = readVersion();
    return { text: () => [`Threadkeeper CLI version: ${text}`], json: () => ({ version: text }) };
  },
};

export const SHELL_COMMANDS: CommandTable = { close, connect, history, printwatches, quit, redo, version };

function silent(document: JsonObject): CommandResult {
  return { text: () => [], json: () => document };
}
