/**
 * What a setting means: the comment above its field, where editors find it too. Comments are read from the sources, and belong to the
 * field itself, whatever object it is spread into.
 */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Fields } from '../../core/kit/fields.ts';
import { importAll } from '../../runtime/kit/default-export.ts';
import { packageUrl } from '../../runtime/kit/own-files.ts';
import { listProjectFiles } from '../support/source-graph.ts';
import type { BuiltIn } from './plugins-page.ts';

const ROOT = fileURLToPath(packageUrl('')).replace(/\/$/, '');

export type Meanings = ReadonlyMap<unknown, string>;

/** By field: of every description that the product exports, and of the options of built-in plugins. */
export async function readFieldMeanings(plugins: readonly BuiltIn[]): Promise<Meanings> {
  const meanings = new Map<unknown, string>();
  for (const { options, meanings: comments } of plugins) addMeanings(meanings, options.shape, comments);
  for (const path of listProjectFiles(ROOT).filter((file) => /^(core|runtime)\/.*\.ts$/.test(file))) {
    const source = readFileSync(`${ROOT}/${path}`, 'utf8');
    if (!/ from '.*\/fields\.ts'/.test(source)) continue;
    const objects = [...readComments(source)].filter(([name]) => source.includes(`export const ${name} = {`));
    if (objects.length === 0) continue;
    // Only the product's own `import()` finds a packed module by its URL.
    const module = await importAll(
      new URL(`../../${path.replace(/\.ts$/, '.js')}`, import.meta.resolve('threadkeeper')).href,
    );
    for (const [name, comments] of objects) addMeanings(meanings, module[name] as Fields, comments);
  }
  return meanings;
}

/** `const NAME = {` or `const NAME = fields({`, down to the brace that closes it. */
const DESCRIPTION = /^(?:export )?const (\w+)(?:: [^\n=]+)? = (?:fields\()?\{\n([\s\S]*?)^\}/gm;
const COMMENTED_FIELD = /^ {2}\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n {2}(\$?\w+):/gm;

/** By name of the object and of the field. */
function readComments(source: string): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const objects = [...source.matchAll(DESCRIPTION)].map(([, name = '', body = '']) => {
    const comments = [...body.matchAll(COMMENTED_FIELD)].map(
      ([, comment = '', key = '']) => [key, plain(comment)] as const,
    );
    return [name, new Map(comments)] as const;
  });
  return new Map(objects.filter(([, comments]) => comments.size > 0));
}

function addMeanings(
  meanings: Map<unknown, string>,
  shape: Fields | undefined,
  comments: ReadonlyMap<string, string>,
): void {
  for (const [key, comment] of comments) {
    const field = shape?.[key];
    if (field === undefined) continue;
    const other = meanings.get(field);
    if (other !== undefined && other !== comment) throw new Error(`${key} shares its field with another setting`);
    meanings.set(field, comment);
  }
}

function plain(comment: string): string {
  return comment
    .split('\n')
    .map((line) => line.replace(/^\s*\* ?/, '').trim())
    .join(' ')
    .trim();
}
