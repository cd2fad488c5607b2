/** `npm run manual`: writes the files of docs/ that are generated from the code. */

import { writeFileSync } from 'node:fs';
import { generatedFiles } from './generated-files.ts';

for (const [path, text] of await generatedFiles()) {
  writeFileSync(new URL(`../../../${path}`, import.meta.url), text);
}
