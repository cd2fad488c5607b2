/** A process of mixed-hold.test.ts: runs an app of the build in the first argument, with the options in the second. */

import { pathToFileURL } from 'node:url';
import { entryFile } from '../support/releases.ts';

const [root = '', options = ''] = process.argv.slice(2);
const { defineApp }: typeof import('threadkeeper') = await import(pathToFileURL(entryFile(root, '.')).href);
await defineApp(JSON.parse(options)).start();
console.log('working');
