/** Every configuration in the manual compiles in strict TypeScript, and so does a program that reads the running one and changes it. */

import { spawnSync } from 'node:child_process';
import { symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { SECTIONS } from '../../../runtime/app/config/configuration.ts';
import { makePageProject, manualPages, readPage } from '../../support/page-files.ts';
import { assert, suite } from '../../support/suite.ts';

const t = suite('programs/configurations in the docs');
const ROOT = resolve(import.meta.dirname, '../../../..');
const PAGES = manualPages();
const IMPORTS = `import { defineApp, defineConfig, start } from 'threadkeeper';
import { testTopology } from 'threadkeeper/testing';`;
const CALL = /(?<![.\w])(defineApp|defineConfig|start|testTopology)\(\{/g;
/** A call is compiled without the code around it, and handlers in JavaScript declare no types. */
const OF_OTHER_CODE = /TS(2304|2552|2339|18004|1804[68]|70\d\d):/;

const RELOADING = `const runtime = await start({ onRunning: ({ ensemble }) => void ensemble.clientPort?.toFixed() });
const { config } = runtime.pipelines;
export const ports: (number | null)[] = [config.ensemble.clientPort, ...config.ensemble.servers.map((one) => one.clientPort)];
export const isOff = config.ensemble.clientPort === null;
await runtime.pipelines.reload({ wanted: { ...config, ensemble: { ...config.ensemble, clientPort: null } } });
await start({ config: defineConfig({ ensemble: { clientPort: null }, pipelines: [{ name: 'a', topic: 'a' }] }) });`;

function callAt(code: string, from: number): string {
  let depth = 0;
  for (const { 0: bracket, index } of code.slice(from).matchAll(/[()]/g)) {
    depth += bracket === '(' ? 1 : -1;
    if (depth === 0) return code.slice(from, from + index + 1);
  }
  return code.slice(from);
}

function configurationsIn(page: string): readonly string[] {
  return [...readPage(page).text.matchAll(/^```(json|js|ts)\n([\s\S]*?)^```$/gm)].flatMap(([, language, code = '']) => {
    if (language !== 'json') return [...code.matchAll(CALL)].map(({ index }) => callAt(code, index));
    const [, first = ''] = /^\{\s*"(.+?)"/.exec(code) ?? [];
    return first in SECTIONS && !code.includes('json-schema.org') ? `defineConfig(${code})` : [];
  });
}

t('each of them compiles, and a wrong one does not', () => {
  const programs = PAGES.flatMap((page) => configurationsIn(page).map((code, at) => [`${page}-${at}`, code]));
  assert.ok(programs.length > 40, `${programs.length} configurations`);
  programs.push(
    ['reloading', RELOADING],
    ['wrong', "defineApp({ config: { pipelines: [{ name: 'a', handler: { retry: 3 } }] } })"],
  );
  const files = new Map(programs.map(([name, code]) => [`${name}.ts`, `${IMPORTS}\n${code}`]));
  const compilerOptions = { strict: true, noEmit: true, skipLibCheck: true, module: 'nodenext', types: ['node'] };
  const project = makePageProject({ text: '', files: files.set('tsconfig.json', JSON.stringify({ compilerOptions })) });
  try {
    symlinkSync(join(ROOT, 'node_modules/@types'), join(project.path, 'node_modules/@types'));
    const options = { cwd: project.path, encoding: 'utf8' } as const;
    const { stdout } = spawnSync(join(ROOT, 'node_modules/.bin/tsc'), ['--pretty', 'false'], options);
    const errors = stdout.split(/\n(?=\S)/).filter((error) => !OF_OTHER_CODE.test(error));
    assert.equal(
      errors.map((error) => error.split('(')[0]),
      ['wrong.ts'],
      errors.join('\n'),
    );
  } finally {
    project.remove();
  }
});

t.run();
