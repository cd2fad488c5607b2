/** Preload it with `--import`: the process then behaves as on a file system without hard links, such as FAT. */

import fs from 'node:fs';

fs.linkSync = () => {
  throw Object.assign(new Error('EPERM: operation not permitted, link'), { code: 'EPERM', syscall: 'link' });
};
