/**
 * Recognises the format of a configuration file: a module, JSON, YAML, or a zoo.cfg.
 *
 * A known extension decides, in upper or lower case. Otherwise the content does, because a `threadkeeper.conf` may be ours or a zoo.cfg:
 * our files begin with a brace or contain one of our sections.
 */

import { closeSync, openSync, readSync, statSync } from 'node:fs';
import { extname } from 'node:path';
import { decodeLossy } from '../../../core/kit/saved-text.ts';

export type ConfigKind = 'module' | 'json' | 'yaml' | 'zoo.cfg';

const BY_EXTENSION: Readonly<Record<string, ConfigKind>> = {
  '.js': 'module',
  '.mjs': 'module',
  '.cjs': 'module',
  '.ts': 'module',
  '.mts': 'module',
  '.cts': 'module',
  '.json': 'json',
  '.jsonc': 'json',
  '.yaml': 'yaml',
  '.yml': 'yaml',
};
const START_BYTES = 64 * 1024;
const COMMENTS = /^[ \t]*(?:#|\/\/|!|---).*$|\/\*[\s\S]*?\*\//gm;
const SECTION = /^(["']?)(?:ensemble|znodes|plugins|pipelines|schemas)\1[ \t]*:(?:[ \t]|$)/m;

export function kindOfFile(path: string): ConfigKind {
  const extension = extname(path).toLowerCase();
  const known = BY_EXTENSION[extension];
  if (known !== undefined) return known;
  const text = startOf(path)?.replace(COMMENTS, '').trimStart() ?? '';
  // The reader of YAML also reads JSON with comments.
  if (text.startsWith('{') || SECTION.test(text)) return 'yaml';
  return extension === '' && !/^[\w.]+[ \t]*=/m.test(text) ? 'yaml' : 'zoo.cfg';
}

/** The first bytes of the file. Null for a pipe, which can be read only once. */
function startOf(path: string): string | null {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true) return null;
  const file = openSync(path, 'r');
  try {
    const bytes = Buffer.alloc(START_BYTES);
    return decodeLossy(bytes.subarray(0, readSync(file, bytes, 0, START_BYTES, 0)));
  } finally {
    closeSync(file);
  }
}
