/**
 * Runs compiled test files one after another in this process: `node files-in-turn.js FILE …`. To start Node.js and load what
 * a test needs takes longer than most tests. The first file that fails ends the process; test-process.ts sees to the others.
 */
import { pathToFileURL } from 'node:url';
import { nextFilePasses } from './ledger.ts';

const files = process.argv.slice(2);
for (const [index, file] of files.entries()) {
  const passed = index < files.length - 1 ? nextFilePasses() : undefined;
  await import(pathToFileURL(file).href);
  await passed;
}
