/**
 * Removes secrets from a configuration, so that it can be stored as JSON, or shown. secrets.ts guesses what they are, and
 * `declared` has the patterns of those that are known (declared-secrets.ts).
 *
 * Secrets, and values that JSON cannot express, are replaced by a placeholder, and their paths listed. `fillIn` restores such values from
 * a configuration that has them. Any password will do for that, since passwords are replaced over time. But another URL or header would
 * send events elsewhere, so these are stored with a checksum, which has only 16 bits so that it cannot confirm a guess.
 * Bounds: values below `DEPTH_MAX` levels, and those after the first `VALUES_MAX`, are removed too.
 */

import { crc32 } from '../../kit/crc32.ts';
import { touches } from './declared-secrets.ts';
import { isPlain } from './differences.ts';
import { isHarmless, isOnlyVariables, originOf, type Path, type SecretKind, secretKindOf } from './secrets.ts';

export { isSecret, type Path } from './secrets.ts';

export const HIDDEN = '(hidden)';

const DEPTH_MAX = 64;
const VALUES_MAX = 100_000;

export interface Redacted {
  /** JSON. */
  readonly value: unknown;
  readonly hidden: readonly Path[];
  /** Checksums of hidden URLs and headers, keyed by `textOf` their paths. */
  readonly checksums?: Readonly<Record<string, number>>;
}

/** For storing. */
export function redact(value: unknown, declared: readonly Path[] = []): Required<Redacted> {
  const hidden: Path[] = [];
  const checksums: Record<string, number> = {};
  const hide: Hide = (path, secret) => {
    hidden.push(path);
    if (secret !== undefined && secret.kind !== 'secret') checksums[textOf(path)] = checksumOf(secret.text);
    return HIDDEN;
  };
  return { value: copy(value, [], { hide, declared, left: VALUES_MAX }), hidden, checksums };
}

/** For showing: like `redact`, but URLs keep their host. @param path  where the value is in a configuration */
export function shown(value: unknown, path: Path = [], declared: readonly Path[] = []): unknown {
  const hide: Hide = (place, secret) => {
    const origin = secret?.kind === 'url' && !touches(declared, place) ? originOf(secret.text) : null;
    return origin === null ? HIDDEN : `${origin}/${HIDDEN}`;
  };
  return copy(value, path, { hide, declared, left: VALUES_MAX });
}

/** The wrong value in an error message, without secrets. @param key  dotted @param found  JSON, which may be cut off, or words */
export function shownInProblem(key: string, found: string): string {
  const path = ['options', ...key.split(/[.[\]]+/).filter((name) => name !== '')];
  try {
    return JSON.stringify(shown(JSON.parse(found), path));
  } catch {
    if (!/^["[{]/.test(found)) return found;
    const mayHaveSecret = /:\/\/|"options"/.test(found) || secretKindOf(path, found) !== null;
    return mayHaveSecret ? HIDDEN : found;
  }
}

/**
 * @param running  provides any hidden value
 * @param others  provide URLs and headers, which their checksums identify
 * @returns the value with its placeholders filled, and the paths that could not be
 */
export function fillIn(
  { value, hidden, checksums = {} }: Redacted,
  running: unknown,
  others: readonly unknown[] = [],
): { readonly value: unknown; readonly missing: readonly Path[] } {
  const find = (path: Path): unknown => {
    const checksum = valueAt(checksums, [textOf(path)]);
    if (checksum === undefined) return valueAt(running, path);
    const candidates = [running, ...others].map((known) => valueAt(known, path));
    return candidates.find((text) => typeof text === 'string' && checksumOf(text) === checksum);
  };
  const found = new Map<string, unknown>();
  for (const path of hidden) {
    const one = find(path);
    const wasText = Object.hasOwn(checksums, textOf(path));
    if (one !== undefined || (!wasText && isUndefinedItem(running, path))) found.set(textOf(path), one);
  }
  return { value: replaced(value, [], found), missing: hidden.filter((path) => !found.has(textOf(path))) };
}

/** JSON cannot express such an item, so it is hidden too. Jobs and workflows have one for a function that you leave out. */
function isUndefinedItem(value: unknown, path: Path): boolean {
  const list = valueAt(value, path.slice(0, -1));
  return Array.isArray(list) && Number(path.at(-1)) < list.length && valueAt(value, path) === undefined;
}

export function textOf(path: Path): string {
  return path.join('.');
}

/** @returns the placeholder. Without `secret`, the value is no string, or beyond the bounds */
type Hide = (path: Path, secret?: { readonly kind: SecretKind; readonly text: string }) => string;

interface Copying {
  readonly hide: Hide;
  readonly declared: readonly Path[];
  left: number;
}

function copy(value: unknown, path: Path, copying: Copying): unknown {
  const { hide, declared } = copying;
  copying.left -= 1;
  if (copying.left < 0 || path.length > DEPTH_MAX) return hide(path);
  if (typeof value === 'string') {
    const kind = secretKindOf(path, value);
    const isOpen = touches(declared, path) ? isOnlyVariables(value) : kind === null || isHarmless(kind, path, value);
    return isOpen ? value : hide(path, { kind: kind ?? 'secret', text: value });
  }
  if (value === null) return value;
  if (typeof value === 'boolean' || Number.isFinite(value)) return touches(declared, path) ? hide(path) : value;
  if (Array.isArray(value)) return value.map((item, index) => copy(item, [...path, String(index)], copying));
  if (!isPlain(value)) return hide(path);
  const entries = Object.entries(value).filter(([, inner]) => inner !== undefined);
  return Object.fromEntries(entries.map(([name, inner]) => [name, copy(inner, [...path, name], copying)]));
}

function checksumOf(text: string): number {
  const bytes = Buffer.from(text);
  return crc32(bytes, 0, bytes.length, 0) & 0xffff;
}

function replaced(value: unknown, path: Path, found: ReadonlyMap<string, unknown>): unknown {
  if (value === HIDDEN) return found.has(textOf(path)) ? found.get(textOf(path)) : value;
  const inner = (item: unknown, name: string): unknown => replaced(item, [...path, name], found);
  if (Array.isArray(value)) return value.map((item: unknown, index) => inner(item, String(index)));
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, inner(item, name)]));
}

export function valueAt(value: unknown, path: Path): unknown {
  let found = value;
  for (const name of path) {
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return undefined;
    found = Object.entries(found).find(([key]) => key === name)?.[1];
  }
  return found;
}

/** `pipelines[0].handler`, as in problems. */
export function keyOf(path: Path): string {
  return path
    .map((part) => (/^\d+$/.test(part) ? `[${part}]` : `.${part}`))
    .join('')
    .replace(/^\./, '');
}
