/** The entry point of a replica's thread: runs its bundle with V8's cached code. `bundles.ts` turns it into CommonJS, which starts faster. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CodeCache } from '../kit/code-cache.ts';

type Bundle = (load: NodeJS.Require, folder: string, importModule: (url: string) => Promise<unknown>) => void;

const file = join(__dirname, 'replica-thread.bundle');
new CodeCache(file, 2000).run<Bundle>(file, readFileSync(file, 'utf8'))(require, __dirname, (url) => import(url));
