/** `npm run api`: writes docs/api, and lists the exports that lack a description. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeTemporaryDirectory } from '../support/temporary-directory.ts';
import { API_DIRECTORY, apiReference } from './api-reference.ts';

const work = makeTemporaryDirectory('api');
const { pages, undescribed } = await apiReference(work.path).finally(work.remove);
rmSync(API_DIRECTORY, { recursive: true, force: true });
mkdirSync(API_DIRECTORY);
for (const [name, text] of pages) writeFileSync(join(API_DIRECTORY, name), text);
for (const name of undescribed) process.stderr.write(`${name} has no description\n`);
process.exitCode = undescribed.length === 0 ? 0 : 1;
