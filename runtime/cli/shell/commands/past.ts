/**
 * Commands about the past, which zkCli does not have: at, diff, blame. The shell asks the ensemble, and `threadkeeper history` reads
 * the files of a data directory.
 */

import type { Blame, BlameMark, PathChange } from '../../../../core/ensemble/index.ts';
import { messageOf } from '../../../../core/kit/errors.ts';
import { formatSessionId } from '../../../../core/kit/ids.ts';
import { parseTime } from '../../../../core/kit/written-time.ts';
import { formatZxid, toZxid } from '../../../../core/kit/zxid.ts';
import type { PastView, When } from '../../../client/watches/past.ts';
import { wallMs } from '../../../kit/clock.ts';
import {
  BASE64_OPTION,
  type Command,
  type CommandContext,
  type CommandResult,
  HEXDUMP_OPTION,
  operand,
  type ParsedArguments,
  STAT_OPTION,
} from '../command.ts';
import { CommandError, usageError } from '../command-error.ts';
import { formatData, formatList, formatStat } from '../output.ts';

/** Needs nothing but the past, so that it also works without a server. */
interface PastCommand extends Command {
  run(context: Pick<CommandContext, 'past'>, args: ParsedArguments): Promise<CommandResult>;
}

type HistoryCommand = (view: PastView, path: string, args: ParsedArguments) => Promise<CommandResult>;

const QUESTIONS: Readonly<Record<string, HistoryCommand>> = {
  async get(view, path, args) {
    const [zxid, { data, stat }] = await Promise.all([view.zxid(), view.getData(path)]);
    return {
      text: () => [formatData(data, args), ...(args.has('s') ? [formatStat(stat)] : [])],
      json: (shapes) => ({ zxid: formatZxid(zxid), path, ...shapes.data(data), stat: shapes.stat(stat) }),
    };
  },
  async ls(view, path, args) {
    const [zxid, { children, stat }] = await Promise.all([view.zxid(), view.getChildren(path)]);
    const sorted = children.toSorted();
    return {
      text: () => [formatList(sorted), ...(args.has('s') ? [formatStat(stat)] : [])],
      json: (shapes) => ({ zxid: formatZxid(zxid), path, children: sorted, stat: shapes.stat(stat) }),
    };
  },
  async stat(view, path) {
    const [zxid, stat] = await Promise.all([view.zxid(), view.exists(path)]);
    if (stat === null) throw new CommandError(`Node does not exist: ${path}`);
    return {
      text: () => [formatStat(stat)],
      json: (shapes) => ({ zxid: formatZxid(zxid), path, stat: shapes.stat(stat) }),
    };
  },
};

const at: PastCommand = {
  usage: 'at [-s] [-b] [-x] when get|ls|stat path',
  summary: 'read a past state of a znode; `when` is a zxid, a time, or an age such as 10m',
  options: [BASE64_OPTION, STAT_OPTION, HEXDUMP_OPTION],
  operandsMin: 3,
  operandsMax: 3,
  takesPath: true,
  example: 'at 2026-12-01T10:30:00Z get /config/db',
  json: '{"zxid", …} and the fields of get, ls or stat',
  async run(context, args) {
    const when = parseWhen(operand(args, 0), wallMs());
    const name = operand(args, 1);
    const question = Object.hasOwn(QUESTIONS, name) ? QUESTIONS[name] : undefined;
    if (question === undefined) throw usageError(`at takes get, ls or stat, not "${name}"`);
    const past = await context.past();
    return await question(past.at(when), operand(args, 2), args);
  },
};

const diff: PastCommand = {
  usage: 'diff from [to] [path]',
  summary: 'list the znodes that changed between two moments, and who changed them; `to` defaults to now',
  options: [],
  operandsMin: 1,
  operandsMax: 3,
  takesPath: true,
  example: 'diff 10m /config',
  json:
    '{"path", "changes": [{"path", "type": "created" | "changed" | "recreated" | "deleted", "dataSet", "aclSet", ' +
    '"by": {"zxid", "time", "session", "cxid", "op"}}]}',
  async run(context, args) {
    const { from, to, path } = parseDiff(args);
    const past = await context.past();
    const changes = await past.diff(from, to, { path });
    return { text: () => changes.map(formatChange), json: ({ change }) => ({ path, changes: changes.map(change) }) };
  },
};

const blame: PastCommand = {
  usage: 'blame path',
  summary: 'show who last created, wrote or deleted a znode, set its ACL or changed its children',
  options: [],
  operandsMin: 1,
  operandsMax: 1,
  takesPath: true,
  example: 'blame /config/db',
  json:
    '{"path", "exists", "created", "changed", "acl", "children", "deleted": {"zxid", "time", "session", "cxid", "op"} | null}; ' +
    'children also has "name" and "change"',
  async run(context, args) {
    const path = operand(args, 0);
    const past = await context.past();
    const found = await past.blame(path);
    if (!found.exists && found.created === null && found.deleted === null) {
      throw new CommandError(`Node does not exist and never did in the kept history: ${path}`);
    }
    return { text: () => formatBlame(found), json: (shapes) => shapes.blame(found) };
  },
};

export const PAST_COMMANDS: Readonly<Record<string, PastCommand>> = { at, blame, diff };

const ZXID = /^0x[0-9a-f]{1,14}$/i;
const AGO = /^(\d{1,9})([smhd])$/;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/**
 * @param text  a zxid (0x10000002a), a time (2026-12-01T10:30:00Z; UTC without an offset), or an age (90s, 10m, 2h, 3d)
 * @throws CommandError for anything else
 */
export function parseWhen(text: string, nowMs: number): When {
  const ago = AGO.exec(text);
  if (ago !== null) return new Date(nowMs - Number(ago[1]) * (UNIT_MS[ago[2] ?? ''] ?? 0));
  const zxid = ZXID.test(text) ? Number.parseInt(text, 16) : Number.NaN;
  if (Number.isSafeInteger(zxid)) return toZxid(zxid);
  try {
    return new Date(parseTime(text));
  } catch (error) {
    const reason = messageOf(error);
    throw usageError(
      `"${text}" is not a valid moment: give a zxid (0x10000002a), 10m for ten minutes ago, or a time: ${reason}`,
    );
  }
}

function parseDiff(args: ParsedArguments) {
  const nowMs = wallMs();
  const [, ...rest] = args.operands;
  const path = rest.at(-1)?.startsWith('/') === true ? rest.pop() : '/';
  if (rest.length > 1) throw usageError(diff.usage);
  const from = parseWhen(operand(args, 0), nowMs);
  return { from, to: rest[0] === undefined ? undefined : parseWhen(rest[0], nowMs), path };
}

/** `changed    /config/db  data  setData 0x100000009 2026-12-01T10:30:00.000Z by 0x100000abc0000` */
function formatChange({ path, type, dataSet, aclSet, by }: PathChange): string {
  const what = [dataSet ? 'data' : '', aclSet ? 'acl' : ''].filter((word) => word !== '').join(',');
  return [type.padEnd(9), path, ...(type === 'changed' ? [what] : []), formatMark(by)].join('  ');
}

function formatBlame({ created, changed, acl, children, deleted }: Blame): string[] {
  const child = children?.name === null || children === null ? '' : `  ${children.name} ${children.change}`;
  const line = (label: string, mark: BlameMark | null, more = ''): string[] =>
    mark === null ? [] : [`${label.padEnd(8)}  ${formatMark(mark)}${more}`];
  return [
    ...line('created', created),
    ...line('changed', changed),
    ...line('acl', acl),
    ...line('children', children, child),
    ...line('deleted', deleted),
  ];
}

function formatMark({ zxid, time, session, op }: BlameMark): string {
  const when = time === null ? '' : ` ${new Date(time).toISOString()}`;
  const who = session === null ? ' (before the kept history)' : ` by ${formatSessionId(session)}`;
  return `${op === null ? '' : `${op} `}${formatZxid(zxid)}${when}${who}`;
}
