/** The size of a folder whose files may come and go. */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

export function bytesIn(folder: string): number {
  const sizeOf = (name: string): number => {
    const found = statSync(join(folder, name), { throwIfNoEntry: false });
    return found?.isFile() ? found.size : 0;
  };
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + sizeOf(name), 0);
}
