/**
 * Client-side paths: validation, splitting, and the chroot, which servers know nothing about.
 *
 * The syntax and the error messages are ZooKeeper's (PathUtils). Servers check some operations late or never, so
 * without this a mistyped path would fail with "no znode" or read the root.
 */

import { EnsembleError } from '../../../core/kit/errors.ts';

/** What is wrong with a path, in PathUtils' words; null if it is valid. */
export function pathProblem(path: string): string | null {
  const length = path.length;
  if (length === 0) return 'Path length must be > 0';
  if (path.charCodeAt(0) !== SLASH) return 'Path must start with / character';
  if (length === 1) return null;
  if (path.charCodeAt(length - 1) === SLASH) return 'Path must not end with / character';
  let nameStart = 1;
  for (let at = 1; at <= length; at++) {
    const unit = at === length ? SLASH : path.charCodeAt(at);
    if (unit !== SLASH) {
      if (isAllowed(unit)) continue;
      return because(path, unit === 0 ? `null character not allowed @${at}` : `invalid character @${at}`);
    }
    if (at === nameStart) return because(path, `empty node name specified @${at}`);
    if (isRelative(path, nameStart, at)) return because(path, `relative paths not allowed @${at - 1}`);
    nameStart = at + 1;
  }
  return null;
}

/** @throws EnsembleError BAD_ARGUMENTS for a path that no server would accept */
export function checkPath(path: string): void {
  const problem = pathProblem(path);
  if (problem !== null) throw new EnsembleError('BAD_ARGUMENTS', path, problem);
}

export function parentOf(path: string): string {
  return path.slice(0, Math.max(1, path.lastIndexOf('/')));
}

export function childOf(path: string, name: string): string {
  return path === '/' ? `/${name}` : `${path}/${name}`;
}

/** Adds and removes the connect string's path prefix. */
export class Chroot {
  readonly #prefix: string;

  /** @param prefix  a valid path without a trailing slash, or an empty string */
  constructor(prefix: string) {
    this.#prefix = prefix;
  }

  toServer(path: string): string {
    if (this.#prefix === '') return path;
    return path === '/' ? this.#prefix : this.#prefix + path;
  }

  /** For a sequential name: `path` plus the server's number ends up below the chroot, even for `/`. */
  toServerPrefix(path: string): string {
    return this.#prefix + path;
  }

  /** Whether a server path is the chroot or below it. */
  holds(serverPath: string): boolean {
    return this.toClient(serverPath) !== serverPath || this.#prefix === '';
  }

  /** Paths outside the chroot (/zookeeper/config) are passed unchanged, as all clients do. */
  toClient(path: string): string {
    if (this.#prefix === '' || !path.startsWith(this.#prefix)) return path;
    if (path.length === this.#prefix.length) return '/';
    return path.charCodeAt(this.#prefix.length) === SLASH ? path.slice(this.#prefix.length) : path;
  }
}

const SLASH = 0x2f;
const DOT = 0x2e;

function because(path: string, reason: string): string {
  return `Invalid path string "${path}" caused by ${reason}`;
}

/** The UTF-16 units that PathUtils lets through: no control characters, surrogates, private use, or specials. */
function isAllowed(unit: number): boolean {
  return unit > 0x1f && (unit < 0x7f || unit > 0x9f) && (unit < 0xd800 || unit > 0xf8ff) && unit < 0xfff0;
}

function isRelative(path: string, start: number, end: number): boolean {
  if (path.charCodeAt(start) !== DOT) return false;
  return end - start === 1 || (end - start === 2 && path.charCodeAt(start + 1) === DOT);
}
