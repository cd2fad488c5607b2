/** A file whose readers block, as on a network share whose server has gone. */

import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { dirname } from 'node:path';

/** @returns a function that removes it, and lets its readers continue */
export function hangingFile(path: string): () => void {
  fs.mkdirSync(dirname(path), { recursive: true });
  execFileSync('mkfifo', [path]);
  return () => {
    const fd = fs.openSync(path, 'r+');
    fs.unlinkSync(path);
    fs.closeSync(fd);
  };
}
