/**
 * The API reference, which TypeDoc writes from the doc comments in the built .d.ts files.
 *
 * TypeDoc needs the compiler API of TypeScript 5, so it is installed by itself, on demand, into dist/typedoc.
 */

import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { TYPEDOC } from '../support/packages.ts';
import { withIntroduction } from './api-introductions.ts';

const ROOT = resolve(import.meta.dirname, '../../..');
const TOOL = join(ROOT, 'dist/typedoc');
const run = promisify(execFile);

export const API_DIRECTORY = join(ROOT, 'docs/api');

export interface ApiReference {
  /** By file name. */
  readonly pages: ReadonlyMap<string, string>;
  /** The exports that have no description. */
  readonly undescribed: readonly string[];
}

/** The part of TypeDoc's JSON that is read here. */
interface Reflection {
  readonly name: string;
  readonly variant: string;
  readonly comment?: { readonly summary: readonly unknown[] };
  readonly signatures?: readonly Reflection[];
  readonly children?: readonly Reflection[];
  readonly type?: { readonly declaration?: Reflection };
}

/** By name, the .d.ts file of each entry point. */
export function entryPoints(): ReadonlyMap<string, string> {
  const { name, exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const entries = Object.entries<{ readonly types?: { readonly default: string } }>(exports);
  return new Map(
    entries.flatMap(([path, { types }]) => (types ? [[name + path.slice(1), join(ROOT, types.default)]] : [])),
  );
}

/** @param work  an empty directory */
export async function apiReference(work: string, entries = entryPoints()): Promise<ApiReference> {
  await install();
  // A module has the name of its file, so each entry point gets a file with the name that you import.
  const files = [...entries].map(([name, types]) => {
    const file = join(work, `${name.replaceAll('/', '-')}.d.ts`);
    const from = JSON.stringify(types.replace(/\.d\.ts$/, '.js'));
    const hasDefault = /^export default /m.test(readFileSync(types, 'utf8'));
    writeFileSync(
      file,
      `/** @module ${name} */\nexport * from ${from};\n${hasDefault ? `export { default } from ${from};` : ''}`,
    );
    return file;
  });
  const compilerOptions = { module: 'nodenext', target: 'es2023', strict: true, skipLibCheck: true };
  const types = { types: ['node'], typeRoots: [join(ROOT, 'node_modules/@types')] };
  writeFileSync(join(work, 'package.json'), '{ "name": "threadkeeper", "type": "module" }');
  writeFileSync(
    join(work, 'tsconfig.json'),
    JSON.stringify({ compilerOptions: { ...compilerOptions, ...types }, files }),
  );
  const outputs = [
    { name: 'markdown', path: 'pages' },
    { name: 'json', path: 'api.json' },
  ];
  const plugin = [
    join(TOOL, 'node_modules/typedoc-plugin-markdown/dist/index.js'),
    join(import.meta.dirname, 'api-parameter-names.js'),
  ];
  writeFileSync(join(work, 'typedoc.json'), JSON.stringify({ ...OPTIONS, entryPoints: files, outputs, plugin }));
  await run(process.execPath, [join(TOOL, 'node_modules/typedoc/bin/typedoc')], { cwd: work });
  const { children: modules = [] }: Reflection = JSON.parse(readFileSync(join(work, 'api.json'), 'utf8'));
  return {
    pages: new Map([...readPages(join(work, 'pages'))].map(([name, page]) => [name, withIntroduction(page)])),
    undescribed: modules.flatMap(({ name: module, children = [] }) =>
      children
        .filter((one) => one.variant !== 'reference' && !isDescribed(one))
        .map(({ name }) => `${module}: ${name}`),
    ),
  };
}

const OPTIONS = {
  name: 'API reference',
  readme: 'none',
  router: 'module',
  flattenOutputFiles: true,
  alwaysCreateEntryPointModule: true,
  disableSources: true,
  disableGit: true,
  excludePrivate: true,
  excludeInternal: true,
  excludeExternals: true,
  externalPattern: ['**/node_modules/**'],
  validation: false,
  logLevel: 'Error',
  sort: ['alphabetical'],
  groupOrder: ['Functions', 'Classes', '*'],
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useCodeBlocks: true,
  useHTMLAnchors: true,
  parametersFormat: 'table',
  interfacePropertiesFormat: 'table',
  classPropertiesFormat: 'table',
  typeAliasPropertiesFormat: 'table',
  typeDeclarationFormat: 'table',
  propertyMembersFormat: 'table',
  tableColumnSettings: { hideSources: true, hideInherited: true, hideOverrides: true, hideModifiers: true },
};

function isDescribed({ comment, signatures = [], type }: Reflection): boolean {
  return (
    (comment?.summary.length ?? 0) > 0 || [...signatures, ...(type?.declaration?.signatures ?? [])].some(isDescribed)
  );
}

export function readPages(directory: string): ReadonlyMap<string, string> {
  return new Map(readdirSync(directory).map((name) => [name, readFileSync(join(directory, name), 'utf8')]));
}

async function install(): Promise<void> {
  const marker = join(TOOL, TYPEDOC.join('+'));
  if (existsSync(marker)) return;
  mkdirSync(TOOL, { recursive: true });
  const flags = ['--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error'];
  await run('npm', ['install', ...flags, '--prefix', TOOL, ...TYPEDOC]);
  writeFileSync(marker, '');
}
