/**
 * Lists the modules that the main thread of an app loads until its first job has ended, for any built tree. Those are the package's own
 * modules that V8 has compiled, and the dependencies and parts of Node.js that they import, each by its name.
 *
 * The count varies by about ten. If the job is published before its reader waits, it is read from the log, which loads the decoders. On a
 * slow machine, periodic checks and further commits also come before its end.
 */

import { execFileSync } from 'node:child_process';
import { makeTemporaryDirectory } from './temporary-directory.ts';

const PROGRAM = `(async () => {
  const [{ defineApp }, { defineJob, runsOf }] = [await import('threadkeeper'), await import('threadkeeper/workflow')];
  const job = defineJob({ name: 'mail', run: () => 'sent' });
  const app = defineApp({ handlers: [job], config: { ensemble: { dataDir: process.argv[1] } }, log() {} });
  const jobs = runsOf(app, job);
  await jobs.result((await jobs.start({})).key);
  console.log(JSON.stringify([...urls]));
  await app.stop();
})()`;

const LISTENER = `const urls = new Set(), session = new (require('node:inspector').Session)();
const dist = require('node:url').pathToFileURL('dist/').href;
const { prototype } = require('node:module'), original = prototype.require;
prototype.require = function (name) {
  if (this.filename?.endsWith('library.js')) urls.add(name);
  return original.call(this, name);
};
session.connect();
session.on('Debugger.scriptParsed', ({ params: { url } }) => url.startsWith(dist) && urls.add(url));
session.post('Debugger.enable');`;

/** @param root  the folder with the package.json of a built tree @returns their URLs or names */
export function modulesUntilFirstJob(root: string, node = process.execPath): readonly string[] {
  const data = makeTemporaryDirectory('modules');
  try {
    const args = ['--eval', LISTENER + PROGRAM, data.path];
    return JSON.parse(execFileSync(node, args, { cwd: root, encoding: 'utf8', timeout: 50_000 }));
  } finally {
    data.remove();
  }
}
