/** What the web page reads of znodes, present and past. Long answers come in pages, because a znode may have a hundred thousand children. */

import { lineOf, parseContender } from '../../../../core/client/recipes/contender.ts';
import { holdersIn } from '../../../../core/client/recipes/lock-rule.ts';
import { hasSpentNumber } from '../../../../core/client/recipes/sequence.ts';
import type { Acl } from '../../../../core/ensemble/index.ts';
import { isOutcome } from '../../../../core/kit/errors.ts';
import { number, optional, text } from '../../../../core/kit/fields.ts';
import { baseName } from '../../../../core/kit/path.ts';
import type { ObservableClient } from '../../../client/index.ts';
import { childOf } from '../../../client/requests/path.ts';
import type { PastView } from '../../../client/watches/past.ts';
import type { ZnodeContent } from '../../../events/shared/values/kept-texts.ts';
import { type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { count } from '../../calls/operations/param-fields.ts';
import { JSON_SHAPES, type JsonObject } from './json-shapes.ts';

const PAGE_MAX = 500;
/** The largest frame that any configuration allows. */
const FRAME_BYTES_MAX = 64 << 20;
/** The page shows this much of a znode's data. All of it can be downloaded. */
const SHOWN_BYTES = 64 << 10;
const VALUES_PER_PAGE = 10;
const CHANGES_MAX = 1000;
const MATCHES_MAX = 1000;
/** The maximum number of requests in flight during a search. */
const SEARCH_WINDOW = 64;

type SearchPiece =
  | { readonly type: 'match'; readonly path: string }
  | { readonly type: 'end'; readonly examined: number; readonly isWhole: boolean };

const path = text();
/** Milliseconds since 1970. Default: now. */
const pastZxid = optional(count());

export const ZNODE_REQUESTS: AdminRequestGroup<Runtime> = {
  'znodes.children': answered(
    'read',
    {
      path,
      at: pastZxid,
      from: count(0),
      limit: number({ min: 1, max: PAGE_MAX, whole: true, otherwise: 100 }),
      filter: optional(text()),
    },
    (listing, { host }) => listChildren(host, listing),
  ),
  'znodes.read': answered('read', { path, at: pastZxid }, (place, { host }) => readZnode(host, place)),
  /** Its values, the newest first. `before` is the `next` of an earlier response. */
  'znodes.values': answered('read', { path, before: optional(count()) }, (page, { host }) => listValues(host, page)),
  'znodes.search': streamed('read', { path, text: text() }, (search, { host, signal }) =>
    searchNames(clientOf(host), search, signal),
  ),
  'znodes.changes': answered(
    'read',
    { path, from: count(), to: pastZxid },
    async ({ path: top, from, to }, { host }) => {
      const end = to === null ? undefined : new Date(to);
      const changes = await clientOf(host).diff(new Date(from), end, { path: top });
      return { total: changes.length, changes: changes.slice(0, CHANGES_MAX).map(JSON_SHAPES.change) };
    },
  ),
  'znodes.blame': answered('read', { path }, async (params, { host }) =>
    JSON_SHAPES.blame(await clientOf(host).blame(params.path)),
  ),
  'znodes.watchers': answered('read', { path }, (params, { host }) => host.watchers(params.path)),
};

/** The whole data of a znode, for a download. */
export async function znodeBytes(host: Runtime, path: string): Promise<Buffer> {
  return (await shownBytes(host, path, await clientOf(host).getData(path))) ?? Buffer.alloc(0);
}

async function shownBytes(host: Runtime, path: string, znode: ZnodeContent): Promise<Buffer | null> {
  return await (await host.znodeHost()).shownData(path, znode);
}

/** All requests of the page share one session per runtime, which is closed with the runtime. */
const clients = new WeakMap<Runtime, ObservableClient>();

export function clientOf(host: Runtime): ObservableClient {
  const known = clients.get(host);
  if (known !== undefined && known.state !== 'lost') return known;
  const client = host.client({ frameBytesMax: FRAME_BYTES_MAX });
  clients.set(host, client);
  return client;
}

interface ZnodeAtTime {
  readonly path: string;
  /** Milliseconds since 1970; null: now. */
  readonly at: number | null;
}

function viewOf(host: Runtime, at: number | null): ObservableClient | PastView {
  const client = clientOf(host);
  return at === null ? client : client.at(new Date(at));
}

interface Listing extends ZnodeAtTime {
  readonly from: number;
  readonly limit: number;
  readonly filter: string | null;
}

async function listChildren(host: Runtime, { path, at, from, limit, filter }: Listing): Promise<JsonObject> {
  const { children, stat } = await viewOf(host, at).getChildren(path);
  const wanted = (filter ?? '').toLowerCase();
  const matching = wanted === '' ? children : children.filter((name) => name.toLowerCase().includes(wanted));
  const names = matching.toSorted().slice(from, from + limit);
  // Reading the past searches the logs, so do it for one znode at a time.
  const stats = at === null ? await Promise.all(names.map((name) => statOf(host, childOf(path, name)))) : [];
  return {
    path,
    stat: JSON_SHAPES.stat(stat),
    total: children.length,
    matching: matching.length,
    from,
    children: names.map((name, index) => ({ name, stat: stats[index] ?? null })),
    lock: at === null ? await lockAt(host, path, children) : null,
  };
}

/** Null unless the children's names say who holds it. They don't for a semaphore, whose size only its clients know. */
async function lockAt(host: Runtime, path: string, children: readonly string[]): Promise<JsonObject | null> {
  const isOfLock = (name: string) =>
    parseContender(name) !== null && !name.includes('-lease-') && !hasSpentNumber(name);
  if (children.length === 0 || !children.every(isOfLock)) return null;
  const holders = holdersIn(lineOf(children));
  const name = holders[0]?.name ?? '';
  return {
    isElection: name.includes('-latch-'),
    first: { name, stat: await statOf(host, childOf(path, name)) },
    holders: holders.length,
    waiters: children.length - holders.length,
  };
}

async function statOf(host: Runtime, path: string): Promise<JsonObject | null> {
  const stat = await clientOf(host).exists(path);
  return stat === null ? null : JSON_SHAPES.stat(stat);
}

async function readZnode(host: Runtime, { path, at }: ZnodeAtTime): Promise<JsonObject> {
  const view = viewOf(host, at);
  const { data, stat, isDeleted } = await view.getData(path).then(
    (found) => ({ ...found, isDeleted: undefined }),
    async (error: unknown) => {
      const past = at !== null && isOutcome(error, 'NO_NODE') ? await view.exists(path) : null;
      if (past === null) throw error;
      return { data: null, stat: past, isDeleted: true };
    },
  );
  const acl = at === null ? await readableAcl(clientOf(host), path) : null;
  const invalid = at === null ? await (await host.znodeHost()).invalid() : [];
  return {
    path,
    stat: JSON_SHAPES.stat(stat),
    ...(await shownData(host, path, { data, stat })),
    isDeleted,
    acl: acl === null ? null : JSON_SHAPES.acl(acl),
    problem: invalid.find((one) => one.path === path)?.problem,
  };
}

async function shownData(host: Runtime, path: string, znode: ZnodeContent): Promise<JsonObject> {
  const data = await shownBytes(host, path, znode);
  return { ...JSON_SHAPES.data(data && startOf(data)), isCut: (data?.length ?? 0) > SHOWN_BYTES };
}

/** Cuts after a whole character, so that the rest is still valid UTF-8. */
function startOf(data: Buffer): Buffer {
  if (data.length <= SHOWN_BYTES) return data;
  let end = SHOWN_BYTES;
  while (end > SHOWN_BYTES - 4 && ((data[end] ?? 0) & 0xc0) === 0x80) end -= 1;
  return data.subarray(0, end);
}

/** Null without permission to read it. */
async function readableAcl(client: ObservableClient, path: string): Promise<readonly Acl[] | null> {
  try {
    return (await client.getAcl(path)).acl;
  } catch (error) {
    if (isOutcome(error, 'NO_AUTH')) return null;
    throw error;
  }
}

/** Each value's `mzxid` leads to the value before it. The list ends where the znode was created, or where the history does. */
async function listValues(
  host: Runtime,
  { path, before }: { path: string; before: number | null },
): Promise<JsonObject> {
  const client = clientOf(host);
  const values: JsonObject[] = [];
  let next = before;
  try {
    do {
      const { data, stat } = await (next === null ? client : client.at(next - 1)).getData(path);
      values.push({ zxid: stat.mzxid, stat: JSON_SHAPES.stat(stat), ...(await shownData(host, path, { data, stat })) });
      next = stat.mzxid === stat.czxid ? null : stat.mzxid;
    } while (next !== null && values.length < VALUES_PER_PAGE);
  } catch (error) {
    if (!isOutcome(error, 'COMPACTED', 'UNIMPLEMENTED')) throw error;
    return { values, next: null, isWhole: false };
  }
  return { values, next, isWhole: true };
}

/** Searches the names below a path for the text, level by level. */
async function* searchNames(
  client: ObservableClient,
  { path, text }: { readonly path: string; readonly text: string },
  signal: AbortSignal,
): AsyncGenerator<SearchPiece> {
  const wanted = text.toLowerCase();
  const waiting = [path];
  let examined = 0;
  let matches = 0;
  while (waiting.length > 0 && matches < MATCHES_MAX && !signal.aborted) {
    const parents = waiting.splice(0, SEARCH_WINDOW);
    const answers = await Promise.all(parents.map((parent) => childrenOf(client, parent)));
    for (const child of answers.flat()) {
      examined += 1;
      waiting.push(child);
      if (matches >= MATCHES_MAX || !baseName(child).toLowerCase().includes(wanted)) continue;
      matches += 1;
      yield { type: 'match', path: child };
    }
  }
  yield { type: 'end', examined, isWhole: waiting.length === 0 };
}

/** Empty if the znode was deleted meanwhile, or cannot be read. */
async function childrenOf(client: ObservableClient, path: string): Promise<readonly string[]> {
  try {
    const { children } = await client.getChildren(path);
    return children.toSorted().map((name) => childOf(path, name));
  } catch (error) {
    if (isOutcome(error, 'NO_NODE', 'NO_AUTH')) return [];
    throw error;
  }
}
