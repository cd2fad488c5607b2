/**
 * What the pages of the manual show works: their programs run, their configurations are accepted.
 */

import { startTestEnsemble, type TestEnsemble } from '../../runtime/app/testing.ts';
import { recentLines } from '../../runtime/kit/logger.ts';
import { runExample } from '../support/doc-examples/run-example.ts';
import { MORE_PROGRAMS, makePageProject, manualPages, type Page, readPage } from '../support/page-files.ts';
import { assertNoWarnings } from '../support/quiet.ts';
import { assert, suite } from '../support/suite.ts';
import { typeCommand } from '../support/typed-commands.ts';

const t = suite('programs/pages');

let servers: TestEnsemble | null = null;
t.after(() => servers?.close());

// `PAGES=jobs` runs only the pages that match.
const chosen = new RegExp(process.env.PAGES ?? '');
const manual = [...manualPages(), MORE_PROGRAMS].filter((path) => chosen.test(path));
const pages = manual.map((path) => ({ path, page: readPage(path) }));

/** The pages whose reader saves files. */
const PROJECTS = [
  'README.md',
  'docs/apps.md',
  'docs/kept-tables.md',
  'docs/configuration.md',
  'docs/deploying.md',
  'docs/monitoring.md',
  'docs/generators.md',
  'docs/getting-started.md',
  'docs/handlers.md',
  'docs/recipes.md',
  'docs/tables.md',
  'docs/testing.md',
  'docs/threads.md',
  'docs/writing-plugins.md',
  MORE_PROGRAMS,
];

interface Block {
  readonly code: string;
  readonly line: number;
}

function blocksOf({ text }: Page, language: RegExp): readonly Block[] {
  return [...text.matchAll(/^```(\w+)\n([\s\S]*?)^```$/gm)]
    .filter(([, name = '']) => language.test(name))
    .map(({ index, 2: code = '' }) => ({ code, line: text.slice(0, index).split('\n').length + 1 }));
}

/** The files, such as an rc file, that the reader has saved between the last heading and this line. */
function filesAbove({ text, files }: Page, line: number): Page {
  const above = text
    .split('\n')
    .slice(0, line - 1)
    .join('\n');
  const section = above.slice(Math.max(0, above.lastIndexOf('\n## ')));
  const blocks = [...section.matchAll(/`([\w./-]+)`:\n\n```\w*\n([\s\S]*?)^```$/gm)];
  const saved = blocks.map(([, name = '', content = '']) => [name, content] as const);
  return { text: section, files: new Map(saved.filter(([name]) => files.has(name))) };
}

/** An app reads its rc file from the working directory, and keeps its data there. */
async function inFolderWith(page: Page, run: () => Promise<void>): Promise<void> {
  const project = makePageProject(page);
  const before = process.cwd();
  process.chdir(project.path);
  try {
    await run();
  } finally {
    process.chdir(before);
    project.remove();
  }
}

for (const { path, page } of pages) {
  const programs = blocksOf(page, /^[jt]s$/).filter(({ code }) => /^import .* from 'threadkeeper/m.test(code));
  // Modules, tests and programs with an rc file are files of a project: see first-pages.test.ts, guides.test.ts and install/shop.test.ts.
  const saved = PROJECTS.includes(path) ? [...page.files.values()] : [];
  const ofProject = /^export |^import .* from '\.\/|node:test|await start\(\)/m;
  const own = programs.filter(({ code }) => !saved.includes(code) && !ofProject.test(code));
  for (const { code, line } of own) {
    t(`${path}:${line}: the program does what the page says`, async () => {
      // Programs that connect to servers find them; others start their own.
      if (code.includes('localhost:')) servers ??= await startTestEnsemble();
      const root = `/${path.replaceAll('/', '-')}-${line}`;
      await servers?.client().create(root);
      // One replica starts in a third of the time.
      const cheap = code.replace(/ensemble: \{ (?!.*replicas)(?=.*inMemory)/, '$&replicas: 1, ');
      const address = `${servers?.servers[0]}${root}`;
      const sinceMs = Date.now();
      await inFolderWith(filesAbove(page, line), () =>
        runExample({ file: path, line, code: cheap }, { names: {}, address }),
      );
      const warnings = recentLines().filter(({ level, timeMs }) => level !== 'info' && timeMs >= sinceMs);
      assertNoWarnings(warnings.map(({ text }) => text));
    });
  }

  const configurations = blocksOf(page, /^json$/).filter(({ code }) =>
    /^ {2}"(?:pipelines|schemas)"|^\{ "schemas/m.test(code),
  );
  // Its modules need Zod, so install/shop.test.ts runs its rc file.
  if (configurations.length > 0 && path !== 'docs/getting-started.md') {
    t(`${path}: its configurations are accepted`, async () => {
      // The reader sets the variables.
      const filled = configurations.map(({ code }) => code.replaceAll(/\$\{(?:env:)?\w+\}/g, 'value'));
      const files = filled.map((code, index) => [`block-${index}.json`, code] as const);
      const project = makePageProject({ ...page, files: new Map([...page.files, ...files]) });
      try {
        const lint = ([name]: readonly [string, string]) =>
          typeCommand(['config', 'lint', name], { cwd: project.path });
        // 4: a page may name a plugin that its reader writes.
        const refused = (await Promise.all(files.map(lint))).filter(({ exitCode }) => exitCode !== 0 && exitCode !== 4);
        assert.equal(
          refused.map(({ stdout }) => stdout),
          [],
        );
      } finally {
        project.remove();
      }
    });
  }
}

t.run();
