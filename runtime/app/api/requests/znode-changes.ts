/** The web page's changes of znodes. With `dryRun`, a request changes nothing, and says what you should know before you send it. */

import { parseContender } from '../../../../core/client/recipes/contender.ts';
import { type Acl, Permission } from '../../../../core/ensemble/index.ts';
import { decodeData } from '../../../../core/hooks/znode-definition.ts';
import { EnsembleError } from '../../../../core/kit/errors.ts';
import { type Field, flag, list, number, oneOf, optional, text, textLike } from '../../../../core/kit/fields.ts';
import { baseName, parentOf } from '../../../../core/kit/path.ts';
import { formatZxid } from '../../../../core/kit/zxid.ts';
import { listPaths, readSubtree } from '../../../client/requests/subtree.ts';
import { unlessAbsent } from '../../../client/requests/unless-absent.ts';
import { recordPathOf, subjectOf, textsIn } from '../../../events/shared/values/kept-texts.ts';
import { definitionAt } from '../../../events/shared/values/known-schemas.ts';
import type { ValueWriter } from '../../../events/shared/values/value-writer.ts';
import { isReserved } from '../../../events/shared/znodes.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { batchOf, count } from '../../calls/operations/param-fields.ts';
import { JSON_SHAPES, readPermissions } from './json-shapes.ts';
import { clientOf } from './znode-requests.ts';

/** What a recursive deletion covers. */
export interface Subtree {
  /** Children come before their parents. */
  readonly paths: readonly string[];
  /** Of the top znode. */
  readonly mzxid: string;
  readonly warnings: readonly string[];
}

const aclEntry: Field<Acl> = {
  expected: 'a scheme, an id and perms, letters out of cdrwa',
  schema: () => ({
    type: 'object',
    properties: {
      scheme: { type: 'string' },
      id: { type: 'string' },
      perms: { type: 'string', pattern: '^[cdrwa]+$' },
    },
    required: ['scheme', 'id', 'perms'],
  }),
  read(value, place, issues) {
    const { scheme, id, perms }: Partial<Record<string, unknown>> =
      typeof value === 'object' && value !== null ? { ...value } : {};
    const bits = typeof perms === 'string' ? readPermissions(perms) : null;
    if (typeof scheme === 'string' && typeof id === 'string' && bits !== null) return { scheme, id, perms: bits };
    issues.push({ message: `expected ${aclEntry.expected}, found ${JSON.stringify(value)}`, path: place });
    return undefined;
  },
};

const path = text();
const version = number({ min: -1, max: 2 ** 31 - 1, whole: true });
const dryRun = flag(false);
/** With `czxid`, a change spares a znode that was deleted and created again, and so has the same version. */
const CHANGE = { path, version, czxid: optional(text()), dryRun };
const DATA = {
  /** Text, or base64 if `encoding` says so. null: no data. */
  data: optional(textLike({ expected: 'a string', pattern: /^/ })),
  encoding: oneOf(['utf8', 'base64'], 'utf8'),
};
const MODES = ['persistent', 'persistentSequential', 'container'] as const;

export const ZNODE_CHANGE_REQUESTS: AdminRequestGroup<Runtime> = {
  'znodes.create': answered(
    'change',
    { path, ...DATA, mode: oneOf(MODES, 'persistent'), dryRun },
    async (params, { host }) => {
      if (params.dryRun) return { warnings: await valueWarnings(host, params.path, bytesOf(params)) };
      return { path: await clientOf(host).create(params.path, bytesOf(params), { mode: params.mode }) };
    },
  ),
  'znodes.write': answered('change', { ...CHANGE, ...DATA }, (params, { host }) =>
    write(host, params, bytesOf(params)),
  ),
  /** Writes the value that the znode had at this zxid. */
  'znodes.restore': answered('change', { ...CHANGE, zxid: count() }, async (params, { host }) => {
    if (subjectOf(params.path) !== null) throw new RangeError('this is a copy: restore the znode that it belongs to');
    return await write(host, params, (await clientOf(host).at(params.zxid).getData(params.path)).data);
  }),
  'znodes.acl': answered('change', { ...CHANGE, acl: list(aclEntry) }, async (params, { host }) => {
    await checkSameZnode(host, params);
    if (params.dryRun) return { warnings: await aclWarnings(host, params.path, params.acl) };
    return JSON_SHAPES.stat(await clientOf(host).setAcl(params.path, params.acl, { version: params.version }));
  }),
  'znodes.delete': answered('change', { path, version, recursive: flag(false) }, async (params, { host }) => {
    const writer = await writerOf(host);
    if (params.recursive) return { path: params.path, deleted: await writer.deleteSubtree(params.path) };
    await writer.delete(params.path, { version: params.version });
    return { path: params.path, deleted: 1 };
  }),
  'znodes.subtree': answered('read', { path }, async ({ path }, { host }): Promise<Subtree> => {
    const client = clientOf(host);
    const { stat } = await client.getChildren(path);
    const paths = listPaths(await readSubtree(client, path), path).reverse();
    return { paths, mzxid: formatZxid(stat.mzxid), warnings: [...reservedWarnings(path), ...lockWarnings(paths)] };
  }),
  /** Deletes no znode that it does not name: one with another child stays. `path` is their top, for the log. */
  'znodes.deletePaths': answered('change', { path, paths: batchOf(text()) }, async ({ paths }, { host }) => {
    await (await writerOf(host)).deletePaths(paths);
  }),
};

interface Change {
  readonly path: string;
  readonly version: number;
  readonly czxid: string | null;
  readonly dryRun: boolean;
}

async function write(host: Runtime, change: Change, data: Buffer | null) {
  await checkSameZnode(host, change);
  if (change.dryRun) return { warnings: await valueWarnings(host, change.path, data) };
  return JSON_SHAPES.stat(await (await writerOf(host)).setData(change.path, data, { version: change.version }));
}

async function checkSameZnode(host: Runtime, { path, czxid }: Change): Promise<void> {
  const stat = czxid === null ? null : await clientOf(host).exists(path, { linearizable: true });
  if (stat !== null && formatZxid(stat.czxid) !== czxid) throw new EnsembleError('BAD_VERSION', path);
}

function reservedWarnings(path: string): readonly string[] {
  const risk = 'If you change it, pipelines may lose their topics, offsets and state, or no longer start';
  return isReserved(path) ? [`${path} belongs to Threadkeeper itself. ${risk}`] : [];
}

function lockWarnings(paths: readonly string[]): readonly string[] {
  const [first, ...others] = new Set(paths.filter((one) => parseContender(baseName(one)) !== null).map(parentOf));
  if (first === undefined) return [];
  const locks =
    others.length === 0
      ? `${first} is a lock or an election`
      : `${first} and ${others.length} more are locks or elections`;
  return [`${locks} in use. If you delete a holder's znode, another process can take over while that one still works`];
}

/** Only readers and writers have a znode's schema. If they are on other threads, all that we know is that it has one. */
async function valueWarnings(host: Runtime, path: string, data: Buffer | null): Promise<readonly string[]> {
  if (isReserved(path)) return reservedWarnings(path);
  const effect = 'its readers keep the last good value, or the default';
  const definition = definitionAt(path);
  if (definition !== undefined) {
    const decoded = await decodeData(definition, data);
    return 'problem' in decoded ? [`the schema of ${path} refuses this value, so ${effect}: ${decoded.problem}`] : [];
  }
  const [record, znode] = await Promise.all(
    [recordPathOf(path), path].map((one) => unlessAbsent(clientOf(host).getData(one))),
  );
  const isTyped = record && znode && textsIn(record, znode).some(({ kind }) => kind === 'typed');
  return isTyped ? [`${path} has a schema, which this process does not know. If it refuses this value, ${effect}`] : [];
}

const RIGHTS = [
  [Permission.read, 'read it'],
  [Permission.write, 'write it'],
  [Permission.create, 'create its children'],
  [Permission.delete, 'delete its children'],
  [Permission.admin, 'change this ACL back'],
] as const;

/** The page has the app's identities. */
async function aclWarnings(host: Runtime, path: string, wanted: readonly Acl[]): Promise<readonly string[]> {
  const client = clientOf(host);
  const [{ acl: present }, identities] = await Promise.all([client.getAcl(path), client.whoAmI()]);
  const isOurs = ({ scheme, id }: Acl): boolean =>
    scheme === 'world' ||
    identities.some((one) => {
      if (scheme === 'auth') return one.scheme !== 'ip';
      return one.scheme === scheme && one.user === (scheme === 'digest' ? id?.split(':')[0] : id);
    });
  const rightsIn = (acl: readonly Acl[]): number => acl.filter(isOurs).reduce((all, { perms }) => all | perms, 0);
  const lost = RIGHTS.filter(([right]) => (rightsIn(present) & ~rightsIn(wanted) & right) !== 0);
  const lockout = `this ACL locks the page and the app out of ${path}: they can no longer ${lost.map(([, text]) => text).join(', or ')}`;
  return [...reservedWarnings(path), ...(lost.length > 0 ? [lockout] : [])];
}

async function writerOf(host: Runtime): Promise<ValueWriter> {
  const { ValueWriter } = await import('../../../events/shared/values/value-writer.ts');
  const { log } = await host.znodeHost();
  return new ValueWriter(clientOf(host), { warn: (line) => log.warn(line) });
}

function bytesOf({ data, encoding }: { data: string | null; encoding: BufferEncoding }): Buffer | null {
  return data === null ? null : Buffer.from(data, encoding);
}
