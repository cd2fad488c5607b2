/**
 * Commands for quotas: setquota, listquota, delquota. A quota is two znodes below /zookeeper/quota, which every client writes in the
 * same form: `zookeeper_limits`, and `zookeeper_stats`, where the servers count what is used.
 *
 *     count=5,bytes=-1                                             soft limits, or what is used
 *     count=5,bytes=-1=;byteHardLimit=100;countHardLimit=-1        with hard limits, after an extra `=` for old clients
 *
 * -1 means no limit. Unknown keys are kept. No znode with a quota may be below another: clients check this, servers do not.
 */

import { EnsembleError } from '../../../../core/kit/errors.ts';
import type { JsonObject } from '../../../app/api/requests/json-shapes.ts';
import type { Client } from '../../../client/client.ts';
import { listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import { unlessExists } from '../../../client/requests/unless-absent.ts';
import { type Command, type CommandTable, type OptionSpec, operand, type ParsedArguments } from '../command.ts';
import { CommandError, usageError } from '../command-error.ts';

const QUOTA_ROOT = '/zookeeper/quota';
const LIMITS = 'zookeeper_limits';
const STATS = 'zookeeper_stats';

type QuotaKey = 'count' | 'bytes' | 'countHardLimit' | 'byteHardLimit';
type Quota = ReadonlyMap<string, number>;

const NO_LIMITS: Quota = new Map([
  ['count', -1],
  ['bytes', -1],
  ['countHardLimit', -1],
  ['byteHardLimit', -1],
]);

interface QuotaState {
  readonly limits: Quota;
  /** Counted by the servers. */
  readonly used: Quota;
}

interface Limit {
  readonly option: string;
  readonly key: QuotaKey;
  readonly min: number;
  readonly tooSmall: string;
  readonly describe: string;
}

const COUNT_TOO_SMALL = 'the num quota must be greater than zero';
const BYTES_TOO_SMALL = 'the bytes quota must be greater than or equal to zero';
const LIMIT_OPTIONS: readonly Limit[] = [
  { option: 'n', key: 'count', min: 1, tooSmall: COUNT_TOO_SMALL, describe: 'num soft quota' },
  { option: 'b', key: 'bytes', min: 0, tooSmall: BYTES_TOO_SMALL, describe: 'bytes soft quota' },
  { option: 'N', key: 'countHardLimit', min: 1, tooSmall: COUNT_TOO_SMALL, describe: 'num hard quota' },
  { option: 'B', key: 'byteHardLimit', min: 0, tooSmall: BYTES_TOO_SMALL, describe: 'bytes hard quota' },
];
const OPTION_NAMES = LIMIT_OPTIONS.map(({ option }) => option);
const QUOTA_JSON = '"limits": {"count", "bytes", "countHardLimit", "byteHardLimit"}, "used": {"count", "bytes"}';

const setquota: Command = {
  usage: 'setquota -n|-b|-N|-B val path',
  summary:
    'limit the number of znodes in a subtree, or their bytes; servers that enforce quotas refuse writes beyond -N and -B',
  options: LIMIT_OPTIONS.map(({ option, describe }): OptionSpec => ({ name: option, value: 'val', describe })),
  exclusive: OPTION_NAMES,
  // A missing limit is reported before a missing path.
  operandsMin: 0,
  takesPath: true,
  example: 'setquota -n 1000 /queues',
  json: `{"path", ${QUOTA_JSON}, "warnings"?: […]}`,
  async run(context, args) {
    const change = parseLimit(args);
    const [path] = args.operands;
    if (path === undefined) throw usageError(setquota.usage);
    if (path.startsWith(QUOTA_ROOT)) throw new CommandError(`cannot set a quota under the path: ${QUOTA_ROOT}`);
    const client = await context.client();
    if ((await client.exists(path)) === null) throw new CommandError(`${path} does not exist.`);
    await refuseBelow(client, path);
    await refuseAbove(client, path);
    const { limits, used } = await writeLimit(client, path, change);
    const warnings = describeExcess(limits, used);
    return {
      text: () => warnings,
      json: () => ({ ...quotaJson(path, limits, used), ...(warnings.length > 0 ? { warnings } : {}) }),
    };
  },
};

const listquota: Command = {
  usage: 'listquota path',
  summary: "print a subtree's quota, and how much of it is used",
  options: [],
  operandsMin: 1,
  takesPath: true,
  example: 'listquota /queues',
  json: `{"path", ${QUOTA_JSON}}, both null if there is no quota`,
  async run(context, args) {
    const path = operand(args, 0);
    const where = `absolute path is ${limitsPathOf(path)}`;
    const client = await context.client();
    const state = await readQuotaState(client, path);
    if (state === null) {
      const none = [where, `quota for ${path} does not exist.`];
      return { text: () => [], notes: none, json: () => ({ path, limits: null, used: null }) };
    }
    const { limits, used } = state;
    return {
      text: () => [`Output quota for ${path} ${formatQuota(limits)}`, `Output stat for ${path} ${formatQuota(used)}`],
      notes: [where],
      json: () => quotaJson(path, limits, used),
    };
  },
};

const delquota: Command = {
  usage: 'delquota [-n|-b|-N|-B] path',
  summary: "remove a subtree's quota, or one of its limits",
  options: LIMIT_OPTIONS.map(({ option, describe }): OptionSpec => ({ name: option, describe })),
  exclusive: OPTION_NAMES,
  operandsMin: 1,
  takesPath: true,
  example: 'delquota /queues',
  json: '{"path", "deleted": true | false}',
  async run(context, args) {
    const path = operand(args, 0);
    const limit = LIMIT_OPTIONS.find(({ option }) => args.has(option));
    const client = await context.client();
    const deleted = await (limit === undefined ? removeQuota(client, path) : removeLimit(client, path, limit.key));
    return { text: () => (deleted ? [] : [`Quota does not exist for ${path}`]), json: () => ({ path, deleted }) };
  },
};

export const QUOTA_COMMANDS: CommandTable = { setquota, listquota, delquota };

function parseLimit(args: ParsedArguments): readonly [QuotaKey, number] {
  for (const { option, key, min, tooSmall } of LIMIT_OPTIONS) {
    const text = args.value(option);
    if (text === undefined) continue;
    const value = /^[+-]?\d+$/.test(text) ? Number(text) : Number.NaN;
    if (!Number.isSafeInteger(value)) throw usageError('NumberFormatException happens when parsing the option value');
    if (value < min) throw usageError(tooSmall);
    return [key, value];
  }
  const names = LIMIT_OPTIONS.map(({ option, describe }) => `-${option} ${describe}`);
  throw usageError(`Missing required option: [${names.join(', ')}]`);
}

function describeExcess(limits: Quota, used: Quota): string[] {
  const isExceeded = (key: QuotaKey, by: number): boolean => limitOf(limits, key) > -1 && limitOf(limits, key) < by;
  const count = limitOf(used, 'count');
  const bytes = limitOf(used, 'bytes');
  const warnings: string[] = [];
  if (isExceeded('count', count) || isExceeded('countHardLimit', count)) {
    warnings.push(`[Warning]: the count quota you create is less than the existing count:${count}`);
  }
  if (isExceeded('bytes', bytes) || isExceeded('byteHardLimit', bytes)) {
    warnings.push(`[Warning]: the bytes quota you create is less than the existing bytes:${bytes}`);
  }
  return warnings;
}

function quotaJson(path: string, limits: Quota, used: Quota): JsonObject {
  const limit = (key: QuotaKey): number | null => (limitOf(limits, key) < 0 ? null : limitOf(limits, key));
  return {
    path,
    limits: {
      count: limit('count'),
      bytes: limit('bytes'),
      countHardLimit: limit('countHardLimit'),
      byteHardLimit: limit('byteHardLimit'),
    },
    used: { count: limitOf(used, 'count'), bytes: limitOf(used, 'bytes') },
  };
}

function limitsPathOf(path: string): string {
  return `${quotaPath(path)}/${LIMITS}`;
}

/** @returns null if there is no quota @throws EnsembleError BAD_ARGUMENTS for an invalid path, such as / */
async function readQuotaState(client: Client, path: string): Promise<QuotaState | null> {
  const limits = await readQuota(client, limitsPathOf(path));
  const used = limits === null ? null : await readQuota(client, `${quotaPath(path)}/${STATS}`);
  return limits === null || used === null ? null : { limits, used };
}

/** Removes one limit and keeps the others. @returns false if there is no quota */
async function removeLimit(client: Client, path: string, key: QuotaKey): Promise<boolean> {
  const limits = await readQuota(client, limitsPathOf(path));
  if (limits === null) return false;
  await client.setData(limitsPathOf(path), formatQuota(new Map([...limits, [key, -1]])));
  return true;
}

async function readQuota(client: Client, path: string): Promise<Quota | null> {
  try {
    return parseQuota((await client.getData(path)).data);
  } catch (error) {
    if (isNoNode(error)) return null;
    throw error;
  }
}

/** @throws CommandError if a znode below has a quota */
async function refuseBelow(client: Client, path: string): Promise<void> {
  const own = quotaPath(path);
  try {
    for (const each of listPaths(await readSubtree(client, own), own)) {
      const parent = each.slice(0, each.lastIndexOf('/'));
      if (!each.endsWith(`/${LIMITS}`) || parent === own) continue;
      throw new CommandError(`${path} has a child ${parent.slice(QUOTA_ROOT.length)} which has a quota`);
    }
  } catch (error) {
    if (!isNoNode(error)) throw error;
  }
}

/** @throws CommandError if a znode above has a quota */
async function refuseAbove(client: Client, path: string): Promise<void> {
  for (let end = path.indexOf('/', 1); end > 0; end = path.indexOf('/', end + 1)) {
    const ancestor = path.slice(0, end);
    if ((await client.exists(`${quotaPath(ancestor)}/${LIMITS}`)) === null) continue;
    throw new CommandError(`${path} has a parent ${ancestor} which has a quota`);
  }
}

/** Sets one limit and keeps the others. A new quota has no others. */
async function writeLimit(
  client: Client,
  path: string,
  [key, value]: readonly [QuotaKey, number],
): Promise<QuotaState> {
  const own = quotaPath(path);
  await makeParents(client, own);
  const limitsPath = `${own}/${LIMITS}`;
  const statsPath = `${own}/${STATS}`;
  const before = await readQuota(client, limitsPath);
  if (before === null) {
    await client.create(limitsPath, formatQuota(new Map([...NO_LIMITS, [key, value]])));
    await client.create(statsPath, 'count=0,bytes=0');
  } else {
    await client.setData(limitsPath, formatQuota(new Map([...before, [key, value]])));
  }
  const limits = (await readQuota(client, limitsPath)) ?? new Map();
  return { limits, used: (await readQuota(client, statsPath)) ?? new Map() };
}

async function makeParents(client: Client, path: string): Promise<void> {
  for (let end = path.indexOf('/', 1); ; end = path.indexOf('/', end + 1)) {
    const each = end < 0 ? path : path.slice(0, end);
    if ((await client.exists(each)) === null) await client.create(each).catch(unlessExists);
    if (end < 0) return;
  }
}

/** Deletes the quota's two znodes, and their parents that are empty then. @returns false if there is no quota */
async function removeQuota(client: Client, path: string): Promise<boolean> {
  const own = quotaPath(path);
  if ((await client.exists(limitsPathOf(path))) === null) return false;
  for (const name of (await client.getChildren(own)).children) await client.delete(`${own}/${name}`);
  for (let each = own; each !== QUOTA_ROOT; each = each.slice(0, each.lastIndexOf('/'))) {
    if ((await client.getChildren(each)).children.length > 0) break;
    await client.delete(each);
  }
  return true;
}

function quotaPath(path: string): string {
  return QUOTA_ROOT + path;
}

function isNoNode(error: unknown): boolean {
  return error instanceof EnsembleError && error.code === 'NO_NODE';
}

/** @throws CommandError for malformed data */
function parseQuota(data: Uint8Array | null): Quota {
  const quota = new Map<string, number>();
  const text = data === null ? '' : Buffer.from(data).toString('utf8');
  for (const pair of text.split(/[,;]+/)) {
    if (pair === '') continue;
    const [key = '', value = ''] = pair.split('=');
    const number = value === '' ? -1 : Number(value);
    if (!Number.isSafeInteger(number)) throw new CommandError(`invalid quota: ${text}`);
    quota.set(key, number);
  }
  return quota;
}

function limitOf(quota: Quota, key: QuotaKey): number {
  return quota.get(key) ?? -1;
}

function formatQuota(quota: Quota): string {
  const base = `count=${limitOf(quota, 'count')},bytes=${limitOf(quota, 'bytes')}`;
  const others = [...quota.keys()].filter((key) => key !== 'count' && key !== 'bytes').sort();
  return others.length === 0 ? base : `${base}=${others.map((key) => `;${key}=${quota.get(key)}`).join('')}`;
}
