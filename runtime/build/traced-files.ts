/**
 * Writes the list of everything that the package loads at run time, as code that never runs. Next.js and Nitro ship only the files that
 * their tracers find, and those cannot look into the library's pack.
 */

import { join } from 'node:path';
import { DIST, filesIn, type Library, PACKED, replace } from './pack-library.ts';

/** What is loaded with `createRequire`, or read by a computed name. */
const REQUIRED = ['@exodus/bytes/encoding.js', 'cosmiconfig/dist/Explorer.js', 'piscina', 'semver'];
const IMPORTED = ['@dagrejs/dagre', 'preact', 'preact/hooks', 'preact/jsx-runtime'];
const READ = [
  'uplot/dist/uPlot.esm.js',
  'uplot/dist/uPlot.min.css',
  ...['api', 'descriptor', 'source_context', 'type'].map((name) => `protobufjs/google/protobuf/${name}.proto`),
];
const OWN_FILES = /\.(pack|bundle|bundled\.cjs|proto|css)$|^runtime\/page\/.*\.js$/;

export function writeTracedFiles(library: Library): void {
  replace(join(PACKED, 'runtime/kit/traced-files.cjs'), listOf(library));
  // The entry points import it as `#packaging`. Bundlers get ../bundled.ts instead, so they never meet an optional package.
  replace(
    join(PACKED, 'runtime/kit/packaging.mjs'),
    "import '#node-version';\nexport { load } from './library.js';\nexport const forTracers = () => import('./traced-files.cjs');\n",
  );
}

function listOf({ files, packed }: Library): string {
  const modules = files.filter((path) => !path.includes('/cli/'));
  const packagesOf = (kind: 'imports' | 'laterImports'): readonly string[] =>
    [...new Set([...packed.values()].flatMap((module) => module[kind]))].filter(
      (name) => !/^(node:|(core|runtime|plugins)\/)/.test(name),
    );
  const assets = [...filesIn(DIST, 'runtime'), ...filesIn(DIST, 'packed')].filter((name) => OWN_FILES.test(name));
  const calls = (name: string, targets: readonly string[]) =>
    targets.map((target) => `try { ${name}('${target}'); } catch {}`);
  return [
    '// Never runs. It shows file tracers what the package loads.',
    ...calls('import', [...modules.map((path) => `../../${path}`), ...packagesOf('laterImports'), ...IMPORTED]),
    ...calls('require', [...packagesOf('imports'), ...REQUIRED]),
    ...calls('require.resolve', READ),
    `const fs = require("fs"), path = require("path");`,
    ...[...assets, '../package.json'].map((name) => `fs.readFileSync(path.join(__dirname, '../../../${name}'));`),
    '',
  ].join('\n');
}
