// timeout: 900s
/** The README's program in a project that has its own RxJS. */

import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { makeShop } from '../support/installed-shop.ts';
import { ADD_COMMANDS, OTHER_RXJS } from '../support/packages.ts';
import { readPage } from '../support/page-files.ts';
import { whileRunning } from '../support/page-program.ts';
import { assert, suite } from '../support/suite.ts';

const t = suite('install/rxjs versions', { timeoutMs: 600_000 });

const MODULES = resolve(import.meta.dirname, '../../../node_modules');
const { project, pack, run, remove } = makeShop();

/** The project's operators on our observables, and its observable as the result of a consumer. */
const PIPED = `
import { map, of } from 'rxjs';
app.events('receipts').pipe(map(({ type }) => \`piped \${type}\`)).subscribe(console.log);
app.watch('/totals/ada').pipe(map(({ data }) => \`piped total \${data}\`)).subscribe(console.log);
app.consume('receipts', { group: 'mail' }, ({ type }) => of(\`consumed \${type}\`)).subscribe(console.log);
`;

t.before(async () => {
  await pack();
  for (const name of readdirSync(project)) rmSync(join(project, name), { recursive: true });
  writeFileSync(join(project, 'package.json'), '{ "private": true }');
});
t.after(remove);

async function installBeside(rxjs: string, edit = (text: string) => text): Promise<void> {
  rmSync(join(project, 'data'), { recursive: true, force: true });
  const ours = existsSync(join(project, 'node_modules')) ? [] : ['../threadkeeper.tgz'];
  await run(...ADD_COMMANDS.npm, rxjs, ...ours);
  for (const [name, text] of readPage('README.md').files)
    writeFileSync(join(project, name), edit(name === 'main.mjs' ? text + PIPED : text));
}

async function assertRuns(): Promise<void> {
  await whileRunning({ cwd: project, main: 'main.mjs' }, async (prints) => {
    for (const line of [/ada paid 5/, /^total [1-9]/m, /piped receipt/, /piped total [1-9]/, /consumed receipt/])
      await prints(line);
  });
}

const hasSecondCopy = () => existsSync(join(project, 'node_modules/threadkeeper/node_modules/rxjs'));

for (const rxjs of OTHER_RXJS.shared) {
  t(`beside ${rxjs}, the project has one copy, and the program compiles and runs`, async () => {
    await installBeside(rxjs);
    assert.not(hasSecondCopy());
    const options = '--noEmit --checkJs --noImplicitAny false --skipLibCheck --module nodenext --types node'.split(' ');
    const compiler = join(MODULES, 'typescript/bin/tsc');
    await run(process.execPath, compiler, ...options, '--typeRoots', join(MODULES, '@types'), 'main.mjs', 'till.mjs');
    await assertRuns();
  });
}

t('beside RxJS 6, the program runs with its operators from rxjs/operators', async () => {
  const withOperators = (_: string, before = '', after = '') =>
    `import { ${before}${after} } from 'rxjs';\nimport { map } from 'rxjs/operators/index.js';`;
  await installBeside(OTHER_RXJS.older, (text) =>
    text.replace(/import \{ (?:(\w+), )?map(?:, (\w+))? \} from 'rxjs';/, withOperators),
  );
  assert.ok(hasSecondCopy());
  await assertRuns();
});

t.run();
