/**
 * What a door offers and how its manual reads, out of the sources as text: each exported function, and each public method
 * and accessor of an exported class and of the classes that it extends, with the programs under `@example`. A class whose type
 * alone is exported counts: its objects come out of functions. What overrides a method does what that one's manual says.
 *
 * In: the path of a door's source. Out: its members in the order of the sources. A name that is exported from elsewhere is
 * looked up there. Interfaces and constants have no examples of their own.
 */

import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface DoorMember {
  /** Such a method is not in the manual, so it needs no example. */
  readonly isInternal?: boolean;
  /** Path of the source from the project's root. */
  readonly file: string;
  /** `connect`, `Client.create`. */
  readonly name: string;
  readonly examples: readonly DocExample[];
}

export interface DocExample {
  readonly file: string;
  /** Of its first line, from 1. */
  readonly line: number;
  readonly code: string;
}

interface Source {
  readonly file: string;
  readonly text: string;
}

const EXPORT_LIST = /^export (?:type )?\{([^}]*)\} from '([^']+)';/gms;
const EXPORT_ALL = /^export \* from '([^']+)';/gm;
const OWN_EXPORT = /^export (?:async )?(?:function|class) (\w+)/gm;
const METHOD = /^ {2}(?:static |async |get )*(?!constructor\b|private\b|protected\b)([A-Za-z]\w*\$?)(?:<[^(]*>)?\(/gm;

/** @param root  of the project @param door  path of the door's source from there */
export function readDoor(root: string, door: string): readonly DoorMember[] {
  const source = readSource(root, door);
  const elsewhere = [...source.text.matchAll(EXPORT_LIST)].flatMap(([, names = '', from = '']) =>
    namesIn(names).flatMap((name) => membersOf(root, readSource(root, resolveFrom(door, from)), name)),
  );
  const all = [...source.text.matchAll(EXPORT_ALL)].flatMap(([, from = '']) => readDoor(root, resolveFrom(door, from)));
  const own = [...source.text.matchAll(OWN_EXPORT)].flatMap(([, name = '']) => membersOf(root, source, name));
  return unite([...own, ...elsewhere, ...all]);
}

/** Each member once: overloads count as one, and so does what is exported by two ways. */
function unite(found: readonly DoorMember[]): readonly DoorMember[] {
  const members = new Map<string, DoorMember>();
  for (const member of found) {
    const key = `${member.file} ${member.name}`;
    const known = members.get(key)?.examples ?? [];
    const others = member.examples.filter(({ line }) => !known.some((example) => example.line === line));
    members.set(key, { ...member, examples: [...known, ...others] });
  }
  return [...members.values()];
}

function membersOf(root: string, source: Source, name: string): readonly DoorMember[] {
  const { file, text } = source;
  const isFunction = new RegExp(`^export (?:async )?function ${name}\\b`, 'm').exec(text);
  if (isFunction !== null) return [{ file, name, examples: examplesAbove(source, isFunction.index) }];
  const opening = new RegExp(`^export (?:abstract )?class ${name}\\b(?:.*? extends (\\w+))?`, 'm').exec(text);
  if (opening === null) return [];
  const end = text.indexOf('\n}\n', opening.index);
  const body = text.slice(opening.index, end);
  const methods = [...body.matchAll(METHOD)].map((match) => ({
    file,
    name: `${name}.${match[1]}`,
    examples: examplesAbove(source, opening.index + match.index),
    isInternal: /@internal.*\*\/\n$/.test(body.slice(0, match.index)),
  }));
  const ofItself = examplesAbove(source, opening.index);
  const itself = ofItself.length === 0 ? [] : [{ file, name, examples: ofItself }];
  return [...itself, ...methods, ...inherited(root, source, opening[1])];
}

/** The members of a class that this one extends, where that is a source of ours. */
function inherited(root: string, { file, text }: Source, parent: string | undefined): readonly DoorMember[] {
  if (parent === undefined) return [];
  const from = new RegExp(`^import \\{[^}]*\\b${parent}\\b[^}]*\\} from '(\\.[^']+)';`, 'ms').exec(text)?.[1];
  return from === undefined ? [] : membersOf(root, readSource(root, resolveFrom(file, from)), parent);
}

/** The programs in the comment that ends right above `offset`. */
function examplesAbove({ file, text }: Source, offset: number): readonly DocExample[] {
  const before = text.slice(0, offset);
  if (!/\*\/\s*$/.test(before)) return [];
  const start = before.lastIndexOf('/**');
  const lines = before.slice(start).split('\n');
  const firstLine = before.slice(0, start).split('\n').length;
  const examples: { line: number; code: string[] }[] = [];
  let isInside = false;
  for (const [index, raw] of lines.entries()) {
    const line = raw.replace(/^\s*(?:\/\*\*| \*\/|\*\/|\* ?)/, '');
    if (line.startsWith('@')) isInside = line.trim() === '@example';
    if (line.trim() === '@example') examples.push({ line: firstLine + index + 1, code: [] });
    else if (isInside) examples.at(-1)?.code.push(line);
  }
  return examples.map(({ line, code }) => ({ file, line, code: code.join('\n').trimEnd() }));
}

function namesIn(list: string): readonly string[] {
  return list
    .split(',')
    .map((name) => name.trim().replace(/^type /, ''))
    .filter((name) => name !== '');
}

function readSource(root: string, file: string): Source {
  return { file, text: readFileSync(join(root, file), 'utf8') };
}

function resolveFrom(file: string, specifier: string): string {
  return join(dirname(file), specifier);
}
