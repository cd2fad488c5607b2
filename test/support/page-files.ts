/**
 * The files that a page of the manual has its reader save, as a project where `threadkeeper` is installed: each code block
 * whose paragraph before it ends in "`name`:".
 */

import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { makeTemporaryDirectory, type TemporaryDirectory } from './temporary-directory.ts';

const ROOT = resolve(fileURLToPath(packageUrl('')));
/** Text between the name and the colon may follow: "Save this as `test.mjs`, and run `node --test`:". */
const FILE = /`([\w./-]+\.(?:mjs|ts|json|properties|conf))`[^`\n]*(?:`[^`\n]*`[^`\n]*)*:\n\n```\w*\n([\s\S]*?)^```$/gm;

/** Programs that are written like those of a page, but are not in the manual. */
export const MORE_PROGRAMS = 'test/programs/more-programs.md';

export interface Page {
  readonly text: string;
  /** Name to content. */
  readonly files: ReadonlyMap<string, string>;
}

/** The paths of the README and the written pages of the manual. */
export function manualPages(): readonly string[] {
  const names = readdirSync(join(ROOT, 'docs')).filter((name) => name.endsWith('.md'));
  return ['README.md', ...names.map((name) => `docs/${name}`)];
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

/** The code blocks below a page's `##` heading, in their order. */
export function blocksUnder(path: string, heading: string): string[] {
  const sections = readPage(path).text.split(/^## /m);
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${path} has no heading "${heading}"`);
  return Array.from(section.matchAll(/^```\w*\n(.*?)^```$/gms), ([, code = '']) => code);
}
