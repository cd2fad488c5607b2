/**
 * The texts on which readers fall back while a znode is invalid. Only readers have the schema, so we keep several.
 *
 *     /threadkeeper/last-good/<folder>/<encoded path>   entries of `<version> <typed|replaced> <text>`, the newest first
 *
 * This record lies outside the znode's subtree, so it changes no listing and blocks no deletion. A zero byte separates its entries:
 * JSON cannot contain one, and escaping could double the size of a large value.
 */

import { decodeText } from '../../../../core/kit/saved-text.ts';

export const RECORDS_PATH = '/threadkeeper/last-good';
/** A start lists the runtime's znodes, and each list must fit into one response. */
const FOLDERS = 64;
/** A record takes its second text if it then has at most the first of these sizes, and so on. */
const BYTES_MAX = [1_000_000, 65_536, 65_536, 65_536];
const ENTRY = /^(-?\d+) (typed|replaced) (.*)$/s;

export interface KeptText {
  /** The znode's version while it had this text. */
  readonly version: number;
  /** `typed`: a schema has accepted it. */
  readonly kind: 'typed' | 'replaced';
  readonly text: string;
}

export function recordPathOf(path: string): string {
  const hash = Buffer.from(path).reduce((sum, byte) => (sum * 31 + byte) % 65_521, 0);
  return `${RECORDS_PATH}/${hash % FOLDERS}/${encodeURIComponent(path)}`;
}

/** The reverse of `recordPathOf`. Null for any other path. */
export function subjectOf(recordPath: string): string | null {
  if (!recordPath.startsWith(`${RECORDS_PATH}/`)) return null;
  const [, , name] = recordPath.slice(RECORDS_PATH.length).split('/');
  return name === undefined ? null : decodeURIComponent(name);
}

/** A handler's watch in a test topology has no zxids. */
export interface ZnodeContent {
  readonly data: Buffer | null;
  readonly stat: { readonly version: number; readonly czxid?: number; readonly mzxid?: number } | null;
}

/** Another client may have deleted the znode without its record, and may have created it again. */
export function isOfDeletedZnode(record: ZnodeContent['stat'], znode: ZnodeContent['stat']): boolean {
  return znode === null || (record?.mzxid ?? 0) < (znode.czxid ?? 0);
}

export function textsIn(record: ZnodeContent, znode: ZnodeContent): readonly KeptText[] {
  if (record.data === null || isOfDeletedZnode(record.stat, znode.stat)) return [];
  const entries = record.data.toString().split('\0');
  return entries.flatMap((entry) => {
    const [, version, kind, text] = ENTRY.exec(entry) ?? [];
    return text === undefined ? [] : [{ version: Number(version), kind: kind === 'typed' ? kind : 'replaced', text }];
  });
}

export function recordOf(texts: readonly KeptText[]): string {
  return texts.map(({ version, kind, text }) => `${version} ${kind} ${text}`).join('\0');
}

/** Null if no schema could accept the data. So a syntax error never pushes a good text out. */
export function readableText(data: Uint8Array | null): string | null {
  try {
    const text = data === null ? '' : decodeText(data).trim();
    if (text !== '') JSON.parse(text);
    return text;
  } catch {
    return null;
  }
}

/** Adds the newest text, and drops old ones as needed. The last typed text goes last, because only it is known to be good. */
export function withText(texts: readonly KeptText[], added: KeptText): readonly KeptText[] {
  const wasTyped = texts.some(({ kind, text }) => kind === 'typed' && text === added.text);
  const newest: KeptText = wasTyped ? { ...added, kind: 'typed' } : added;
  const older = texts.filter(({ text }) => text !== added.text);
  const typed = older.find(({ kind }) => kind === 'typed');
  const kept = new Set([newest]);
  let bytes = Buffer.byteLength(newest.text);
  for (const one of new Set(typed === undefined ? older : [typed, ...older])) {
    bytes += Buffer.byteLength(one.text);
    if (bytes > (BYTES_MAX[kept.size - 1] ?? 0)) break;
    kept.add(one);
  }
  return [newest, ...older].filter((one) => kept.has(one));
}
