/**
 * The entries of one zoo.cfg and its `dynamicConfigFile` by key, with their lines. Collects problems, which stop the start, and warnings.
 */

import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, resolve } from 'node:path';
import { shorten } from '../../../../core/kit/config-problems.ts';
import { type ConfigProblem, hasCode, isSystemError, messageOf } from '../../../../core/kit/errors.ts';
import { nearestName } from '../../../../core/kit/nearest-name.ts';
import { decodeText } from '../../../../core/kit/saved-text.ts';
import { PropertySyntaxError, parseProperties } from './java-properties.ts';
import { isServerProperty, plainKey, ruleOf } from './key-rules.ts';

export interface ZooEntry {
  /** As written in the file. */
  readonly key: string;
  readonly value: string;
  /** `path:line`. */
  readonly origin: string;
  /** It comes from the command line of the JVM, not from a file. */
  readonly isProperty: boolean;
}

/** Problems and warnings of all files. */
export interface Findings {
  readonly problems: ConfigProblem[];
  readonly warnings: string[];
}

interface ZooFileOptions {
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly findings: Findings;
}

/** Variables with which ZooKeeper's scripts pass properties to the JVM: -Dname=value. */
const FLAG_VARIABLES = ['JVMFLAGS', 'SERVER_JVMFLAGS'];

function* systemProperties(env: ZooFileOptions['env']): Iterable<[string, ZooEntry]> {
  for (const origin of FLAG_VARIABLES) {
    for (const flag of (env[origin] ?? '').split(/\s+/)) {
      const [, key, value] = /^-D([^=]+)=(.*)$/.exec(flag) ?? [];
      // Most flags have nothing to do with ZooKeeper.
      if (key === undefined || value === undefined || !isServerProperty(key)) continue;
      yield [plainKey(key), { key, value, origin, isProperty: true }];
    }
  }
}

export class ZooFile {
  readonly path: string;
  readonly findings: Findings;
  /** By key without `zookeeper.`, in the order of the file. */
  readonly entries: ReadonlyMap<string, ZooEntry>;

  /** @param cwd  where relative paths start, as in ZooKeeper: not the file's directory */
  constructor(path: string, { cwd, env, findings }: ZooFileOptions) {
    this.path = path;
    this.findings = findings;
    // As in ZooKeeper, the file overrides the command line.
    const entries = new Map([...systemProperties(env), ...this.#read(path)]);
    const dynamic = entries.get('dynamicConfigFile');
    if (dynamic !== undefined) {
      const file = resolve(cwd, dynamic.value);
      if (existsSync(file)) for (const [key, entry] of this.#read(file)) entries.set(key, entry);
      else this.#complain(dynamic, 'a file with server lines', `${file}, which does not exist`);
    }
    entries.delete('version');
    this.entries = entries;
  }

  get(key: string): ZooEntry | undefined {
    return this.entries.get(key);
  }

  /** Reports a missing or unsuitable key, or a similar unknown key that was probably meant. */
  complain(key: string, expected: string, found = 'nothing'): void {
    const entry = this.get(key);
    if (entry !== undefined) return this.#complain(entry, expected, found);
    const near = [...this.entries].find(([name]) => ruleOf(name) === null && nearestName(name, [key]) !== null)?.[1];
    if (near === undefined) this.#complain({ origin: this.path, key }, expected, found);
    else this.#complain(near, `a known key (did you mean ${key}?)`, `the unknown key ${near.key}`);
  }

  /** Warns of a path that was probably meant differently from how ZooKeeper reads it. */
  warnOfPath(entry: ZooEntry, cwd: string): void {
    const { value } = entry;
    const oddity = /^["']/.test(value)
      ? 'the quotes are part of the path'
      : /^~(\/|$)/.test(value)
        ? '~ is a plain name, not the home directory'
        : /\s#/.test(value)
          ? '# and the text after it are part of the path, not a comment'
          : null;
    if (oddity === null) return;
    const start = isAbsolute(value) ? '' : `; it is relative to ${cwd}`;
    this.warn(entry, `= ${value}: ${oddity}${start}`);
  }

  /** Reports an invalid value. */
  refuse(entry: ZooEntry, expected: string): void {
    this.#complain(entry, expected, shorten(JSON.stringify(entry.value)));
  }

  warn(entry: ZooEntry, what: string): void {
    this.findings.warnings.push(`${entry.origin}: ${entry.key} ${what}`);
  }

  /** The value as a port; null if it is missing or was refused. */
  port(key: string): { readonly port: number; readonly entry: ZooEntry } | null {
    const entry = this.get(key);
    if (entry === undefined) return null;
    const port = Number(entry.value);
    if (/^\d+$/.test(entry.value) && port <= 65_535) return { port, entry };
    this.refuse(entry, 'a port of 0 to 65535');
    return null;
  }

  /** The value as true or false; undefined if it is missing or was refused. */
  trueFalse(key: string): boolean | undefined {
    const entry = this.get(key);
    if (entry === undefined) return undefined;
    const lower = entry.value.toLowerCase();
    if (lower === 'true' || lower === 'false') return lower === 'true';
    this.refuse(entry, 'true or false');
    return undefined;
  }

  *#read(path: string): Iterable<[string, ZooEntry]> {
    try {
      for (const { key, value, line } of parseProperties(decodeText(readFileSync(path)))) {
        const trimmed = key.trim();
        yield [plainKey(trimmed), { key: trimmed, value: value.trim(), origin: `${path}:${line}`, isProperty: false }];
      }
    } catch (error) {
      const isSyntax = error instanceof PropertySyntaxError;
      if (!isSyntax && !isSystemError(error) && !hasCode(error, 'NOT_TEXT')) throw error;
      const origin = isSyntax ? `${path}:${error.line}` : path;
      const expected = 'a zoo.cfg: lines of key=value';
      this.findings.problems.push({ origin, key: '(whole file)', expected, found: messageOf(error) });
    }
  }

  #complain({ origin, key }: Pick<ZooEntry, 'origin' | 'key'>, expected: string, found: string): void {
    this.findings.problems.push({ origin, key, expected, found });
  }
}
