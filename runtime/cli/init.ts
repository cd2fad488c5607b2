/**
 * `threadkeeper init [DIR]`: writes an app with a table, a stream, a handler, a job, a workflow and a test into a new or existing project. If one of the
 * files exists, it writes nothing. The rc file lists the pipelines, so that `threadkeeper start` can run the project too.
 */

import { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { messageOf } from '../../core/kit/errors.ts';
import { SEARCH_PLACES } from '../app/config/find.ts';
import { packageUrl } from '../kit/own-files.ts';
import { ExitCode } from './base/exit-code.ts';
import { JOBS_DEMO, json, STREAMS_DEMO, starterFiles, TEST_FILE } from './starter-files.ts';

/** @returns the exit code: 1 if a file already exists or cannot be written */
export function runInit(directory: string): ExitCode {
  const root = resolve(directory);
  // Both are ES modules in every project.
  const extension = existsSync(join(root, 'tsconfig.json')) ? 'mts' : 'mjs';
  const scripts = { start: `node ${JOBS_DEMO}`, test: `node --test ${TEST_FILE}` };
  // Many projects have a folder of this name, which git must not ignore.
  const data = existsSync(join(root, 'data')) ? 'threadkeeper-data' : 'data';
  const manifest = { name: 'my-app', private: true, type: 'module', scripts };
  const files = [
    ...starterFiles(extension, data),
    ...(existsSync(join(root, 'package.json')) ? [] : ([['package.json', json(manifest)]] as const)),
  ];
  // A start refuses a second rc file.
  const paths = new Set([...files.map(([path]) => path), ...SEARCH_PLACES.slice(1)]);
  const existing = [...paths].filter((path) => existsSync(join(root, path)));
  if (existing.length > 0) {
    console.error(`threadkeeper: ${root} already has ${existing.join(' and ')}; nothing was written`);
    return ExitCode.failure;
  }
  try {
    for (const [path, content] of files) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), content, { flag: 'wx' });
    }
    ignoreFolder(join(root, '.gitignore'), data);
  } catch (error) {
    console.error(`threadkeeper: ${messageOf(error)}`);
    return ExitCode.failure;
  }
  const place = relative(process.cwd(), root);
  console.log(
    [
      ...files.map(([path]) => `wrote ${join(place, path)}`),
      `${join(place, '.gitignore')} has the data directory`,
      '',
      'Next:',
      ...(place === '' ? [] : [`  cd ${place}`]),
      ...(isInstalledIn(root, 'threadkeeper') ? [] : [`  npm install ${packageFrom(root)}`]),
      `  node ${STREAMS_DEMO}`,
      `  ${scripts.start}`,
      `  ${scripts.test}`,
      '',
      'While your app runs:',
      '  npx threadkeeper status   # what needs attention',
      "  npx threadkeeper query 'select key, median(celsius) from readings group by key'",
      '  npx threadkeeper events reprocess greetings   # after a fix: compute its state again',
      `  npx threadkeeper events runs check jobs.${extension}   # before a deploy: do the open runs fit your new code?`,
    ].join('\n'),
  );
  return ExitCode.ok;
}

/** An existing file keeps its lines and their endings. */
function ignoreFolder(path: string, folder: string): void {
  if (!existsSync(path)) writeFileSync(path, 'node_modules/\n');
  const text = readFileSync(path, 'utf8');
  if (text.split('\n').some((line) => line.trim().replace(/^\/|\/$/g, '') === folder)) return;
  const end = text.includes('\r\n') ? '\r\n' : '\n';
  appendFileSync(path, `${text === '' || text.endsWith('\n') ? '' : end}/${folder}/${end}`);
}

function isInstalledIn(root: string, name: string): boolean {
  try {
    createRequire(join(root, 'package.json')).resolve(`${name}/package.json`);
    return true;
  } catch {
    return false;
  }
}

/** The argument for `npm install`: the package's name, or the folder if this is a clone of the repository. */
function packageFrom(root: string): string {
  const here = fileURLToPath(packageUrl(''));
  return /[\\/]node_modules[\\/]/.test(here) ? 'threadkeeper' : relative(root, here);
}
