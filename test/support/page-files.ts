/**
 * The files that a page of the manual has its reader save, as a project where `threadkeeper` is installed: each code block
 * whose paragraph before it ends in "`name`:".
 */

import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { makeTemporaryDirectory, type TemporaryDirectory } from './temporary-directory.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
/** Text between the name and the colon may follow: "Save this as `test.mjs`, and run `node --test`:". */
const FILE = /`([\w./-]+\.(?:mjs|ts|json|properties|conf))`[^`\n]*(?:`[^`\n]*`[^`\n]*)*:\n\n```\w*\n([\s\S]*?)^```$/gm;

export interface Page {
  readonly text: string;
  /** Name to content. */
  readonly files: ReadonlyMap<string, string>;
}

/** The paths of the README, llms.txt, the guides and their reference pages. */
export function manualPages(): readonly string[] {
  const inFolder = (folder: string) => readdirSync(join(ROOT, folder)).map((name) => `${folder}/${name}`);
  return [
    'README.md',
    'llms.txt',
    ...['docs', 'docs/reference'].flatMap(inFolder).filter((path) => path.endsWith('.md')),
  ];
}

/** @param until  a heading at which to stop, for a page that replaces a file later */
export function readPage(path: string, until?: string): Page {
  const whole = readFileSync(join(ROOT, path), 'utf8');
  if (until !== undefined && !whole.includes(until)) throw new Error(`${path} has no heading "${until}"`);
  const text = until === undefined ? whole : whole.slice(0, whole.indexOf(until));
  return { text, files: new Map([...text.matchAll(FILE)].map(([, name = '', content = '']) => [name, content])) };
}

export function makePageProject({ files }: Page): TemporaryDirectory {
  const project = makeTemporaryDirectory('page');
  mkdirSync(join(project.path, 'node_modules'));
  symlinkSync(ROOT, join(project.path, 'node_modules/threadkeeper'));
  symlinkSync(join(ROOT, 'node_modules/rxjs'), join(project.path, 'node_modules/rxjs'));
  writeFileSync(join(project.path, 'package.json'), '{ "private": true, "type": "module" }');
  for (const [name, content] of files) {
    mkdirSync(dirname(join(project.path, name)), { recursive: true });
    writeFileSync(join(project.path, name), content);
  }
  return project;
}
