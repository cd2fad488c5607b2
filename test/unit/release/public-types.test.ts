/** The comparison of public types, on two small packages. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findTypeBreaks } from '../../release/public-types.ts';
import { assert, suite } from '../../support/suite.ts';
import { makeTemporaryDirectory } from '../../support/temporary-directory.ts';

const t = suite('release/public types');

/** `«old→new»` marks what differs between the two. */
function breaksOf(declarations: string): string[] {
  const { path, remove } = makeTemporaryDirectory('packages');
  const write = (name: string, side: string): string => {
    const root = join(path, name);
    const manifest = { name: 'threadkeeper', version: '1.0.0', type: 'module', exports: { '.': './index.js' } };
    mkdirSync(root);
    writeFileSync(join(root, 'package.json'), JSON.stringify(manifest));
    writeFileSync(join(root, 'index.d.ts'), `${declarations.replaceAll(/«(.*?)→(.*?)»/g, side)}\nexport {};`);
    return root;
  };
  try {
    return findTypeBreaks(write('old', '$1'), write('new', '$2'));
  } finally {
    remove();
  }
}

t('a removed name fails, also that of a type or of an optional member', () => {
  const breaks = breaksOf(`
    «export function gone(): void;→»
    «export type Gone = string;→»
    declare class Handle {}
    export «→type» { Handle };
    export function open(options: { name: string; «quiet?: boolean→» }«, more?: number→»): void;`);
  assert.equal(breaks, [
    'Gone in threadkeeper: a removed name',
    'Handle in threadkeeper: a removed name',
    'gone in threadkeeper: a removed name',
    'open(more): a removed name',
    'open(options).quiet: a removed name',
  ]);
});

t('a narrower input fails, also of a method, an overload or the result of a callback', () => {
  const breaks = breaksOf(`
    export class Client { #private; set(value: string« | number→»): void; close(«→force: boolean»): void }
    export function each(call: () => string« | null→»): void;
    export function find(key: string): void;
    «export function find(key: number): void;→»
    export function keep<T«→ extends object»>(value: T): void;`);
  const paths = ['Client.close()', 'Client.set(value)', 'each(call)()', 'find(key)', 'keep<>'];
  assert.equal(
    breaks,
    paths.map((path) => `${path}: a narrower input`),
  );
});

t('a wider output fails, also inside a promise, a union or the argument of a callback', () => {
  const breaks = breaksOf(`
    interface Run<T> { data: T; phase: 'done'«→ | 'held'»; key«→?»: string }
    export function list<T>(): Promise<Run<T>[]>;
    export function next(): { type: 'a' } | { type: 'b' }«→ | { type: 'c' }»;
    export function watch(call: (value: string«→ | null») => void): void;`);
  const paths = ['Run.key', 'Run.phase', 'next().type', 'watch(call)(value)'];
  assert.equal(
    breaks,
    paths.map((path) => `${path}: a wider output`),
  );
});

t('a new required member fails in an input, and in an output that a test may fake', () => {
  const breaks = breaksOf(`
    export class Runs { #private; counts(): { done: number; «→held: number» }; «→isPaused(): boolean» }
    export function runsOf(options: { «→name: string» }): Runs;`);
  const paths = ['Runs.counts().held', 'Runs.isPaused', 'runsOf(options).name'];
  assert.equal(
    breaks,
    paths.map((path) => `${path}: a new required member`),
  );
});

t('additions, wider inputs, narrower outputs and renamed internals pass', () => {
  const breaks = breaksOf(`
    declare const brand: unique symbol;
    type «Json→Stored»<T> = T extends Date ? string : T extends (infer Item)[] ? «Json→Stored»<Item>[] : T;
    export class Client { #private; «→ping(): void»
      «/** @internal */ probe(): void→» }
    export interface Options { client: Client; size: number«→ | 'auto'»; keys: «→readonly» string[]; «→quiet?: boolean» }
    export interface Runs<T> { [brand]: T; get(«→fresh?: boolean»): «Json→Stored»<T>« | null→»; map<U>(to: U): Runs<U[]> }
    «→export interface Queue<T> extends Runs<T> { drain(): void }»
    «→export function open(name: string): void;»
    export function open<T>(options: Options): «Runs→Queue»<T>;
    export function stop(): Promise<«void→boolean»>;`);
  assert.equal(breaks, []);
});

t.run();
