/** Commands that read and watch znodes: get, stat, ls, getAllChildrenNumber, getEphemerals, addWatch, removewatches. */

import type { WatchSelection } from '../../../client/operations/watching.ts';
import { listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import type { WatchListener } from '../../../client/watches/watches.ts';
import {
  BASE64_OPTION,
  type Command,
  type CommandContext,
  type CommandTable,
  HEXDUMP_OPTION,
  operand,
  type ParsedArguments,
  STAT_OPTION,
  WATCH_OPTION,
} from '../command.ts';
import { CommandError, usageError } from '../command-error.ts';
import { formatData, formatList, formatStat } from '../output.ts';

const get: Command = {
  usage: 'get [-s] [-w] [-b] [-x] path',
  summary: "print a znode's data",
  options: [BASE64_OPTION, STAT_OPTION, WATCH_OPTION, HEXDUMP_OPTION],
  operandsMin: 1,
  explainsOptions: true,
  takesPath: true,
  example: 'get -s /config/db',
  json: '{"path", "data", "encoding": "utf8" | "base64" | null, "stat"}',
  async run(context, args) {
    const path = operand(args, 0);
    const watch = watchOf(context, args, 'get [-s] [-w] path');
    const client = await context.client();
    const { data, stat: found } = await client.getData(path, { watch });
    return {
      text: () => [formatData(data, args), ...(args.has('s') ? [formatStat(found)] : [])],
      json: (shapes) => ({ path, ...shapes.data(data), stat: shapes.stat(found) }),
    };
  },
};

const stat: Command = {
  usage: 'stat [-w] path',
  summary: "print a znode's stats",
  options: [WATCH_OPTION],
  operandsMin: 1,
  takesPath: true,
  example: 'stat /config/db',
  json: '{"path", "stat"}',
  async run(context, args) {
    const path = operand(args, 0);
    const watch = watchOf(context, args, 'stat [-w] path');
    const client = await context.client();
    const found = await client.exists(path, { watch });
    if (found === null) throw new CommandError(`Node does not exist: ${path}`);
    return { text: () => [formatStat(found)], json: (shapes) => ({ path, stat: shapes.stat(found) }) };
  },
};

const ls: Command = {
  usage: 'ls [-s] [-w] [-R] path',
  summary: "list a znode's children, or with -R everything below it",
  options: [STAT_OPTION, WATCH_OPTION, { name: 'R', describe: 'List the whole subtree, one path per line' }],
  operandsMin: 1,
  takesPath: true,
  example: 'ls -R /config',
  json: '{"path", "children": […], "stat"}; with -R {"path", "paths": […]}',
  async run(context, args) {
    const path = operand(args, 0);
    const watch = watchOf(context, args, 'ls [-w] path');
    const client = await context.client();
    if (args.has('R')) {
      if (watch !== undefined) await client.getData(path, { watch });
      const paths = listPaths(await readSubtree(client, path, watch), path);
      return { text: () => [paths.join('\n')], json: () => ({ path, paths }) };
    }
    const { children, stat: parentStat } = await client.getChildren(path, { watch });
    const sorted = children.toSorted();
    return {
      text: () => [formatList(sorted), ...(args.has('s') ? [formatStat(parentStat)] : [])],
      json: (shapes) => ({ path, children: sorted, stat: shapes.stat(parentStat) }),
    };
  },
};

const getAllChildrenNumber: Command = {
  usage: 'getAllChildrenNumber path',
  summary: 'count everything below a znode',
  options: [],
  operandsMin: 1,
  takesPath: true,
  example: 'getAllChildrenNumber /config',
  json: '{"path", "count"}',
  async run(context, args) {
    const path = operand(args, 0);
    const client = await context.client();
    const count = await client.getAllChildrenNumber(path);
    return { text: () => [String(count)], json: () => ({ path, count }) };
  },
};

const getEphemerals: Command = {
  usage: 'getEphemerals path',
  summary: "list this session's ephemeral znodes, optionally only those below a path",
  options: [],
  operandsMin: 0,
  takesPath: true,
  example: 'getEphemerals /members',
  json: '{"paths": […]}',
  async run(context, { operands }) {
    const client = await context.client();
    const paths = (await client.getEphemerals(operands[0] ?? '/')).toSorted();
    return { text: () => [formatList(paths)], json: () => ({ paths }) };
  },
};

const MODES = { PERSISTENT: 'persistent', PERSISTENT_RECURSIVE: 'persistentRecursive' } as const;

const addWatch: Command = {
  usage:
    'addWatch [-m mode] path # optional mode is one of [PERSISTENT, PERSISTENT_RECURSIVE] - ' +
    'default is PERSISTENT_RECURSIVE',
  summary: 'watch a znode and everything below it until you remove the watch',
  options: [{ name: 'm', value: 'mode', describe: 'PERSISTENT or PERSISTENT_RECURSIVE (default)' }],
  operandsMin: 1,
  operandsMax: 1,
  takesPath: true,
  example: 'addWatch /config',
  json: '{"path", "mode"}; events follow as {"event": {"type", "path", "zxid"}}',
  async run(context, args) {
    const path = operand(args, 0);
    const mode = args.value('m')?.toUpperCase() ?? 'PERSISTENT_RECURSIVE';
    if (mode !== 'PERSISTENT' && mode !== 'PERSISTENT_RECURSIVE') throw usageError(addWatch.usage);
    const client = await context.client();
    await client.addWatch(path, context.onWatch, { mode: MODES[mode] });
    return { text: () => [], json: () => ({ path, mode }) };
  },
};

/** In zkCli's order: the first one that was given counts. */
const SELECTIONS: readonly (readonly [option: string, type: WatchSelection])[] = [
  ['c', 'children'],
  ['d', 'data'],
  ['p', 'persistent'],
  ['r', 'persistentRecursive'],
];

const removewatches: Command = {
  usage: 'removewatches path [-c|-d|-a] [-l]',
  summary: 'remove the watches of this session at a path',
  options: [
    { name: 'c', describe: 'Only child watches' },
    { name: 'd', describe: 'Only data watches' },
    { name: 'p', describe: 'Only persistent watches' },
    { name: 'r', describe: 'Only persistent recursive watches' },
    { name: 'a', describe: 'All watches (default)' },
    { name: 'l', describe: 'Remove them locally if there is no connection' },
  ],
  operandsMin: 1,
  takesPath: true,
  example: 'removewatches /config -d',
  json: '{"path", "type": "children" | "data" | "persistent" | "persistentRecursive" | "any"}',
  async run(context, args) {
    const path = operand(args, 0);
    const type = SELECTIONS.find(([option]) => args.has(option))?.[1] ?? 'any';
    const client = await context.client();
    await client.removeWatches(path, { type, local: args.has('l') });
    return { text: () => [], json: () => ({ path, type }) };
  },
};

export const READ_COMMANDS: CommandTable = {
  get,
  stat,
  ls,
  getAllChildrenNumber,
  getEphemerals,
  addWatch,
  removewatches,
};

/** A second operand also asks for a watch: an old form that zkCli still accepts, with a warning. */
function watchOf(context: CommandContext, args: ParsedArguments, better: string): WatchListener | undefined {
  const isOldForm = args.operands.length > 1;
  if (isOldForm) {
    const name = better.split(' ', 1)[0];
    context.warn(`'${name} path [watch]' has been deprecated. Please use '${better}' instead.`);
  }
  return isOldForm || args.has('w') ? context.onWatch : undefined;
}
