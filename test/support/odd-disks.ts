/** Makes this thread see a folder as a developer's disk does: /mnt/c in WSL 2, a shared folder of Docker Desktop, or APFS. */

import fs from 'node:fs';
import net from 'node:net';
import { basename, dirname } from 'node:path';
import { propertiesOf } from '../../core/kit/properties.ts';

type Undo = () => void;

export function refuseSockets(folder: string): Undo {
  const { listen } = net.Server.prototype;
  function refusing(this: net.Server, ...args: unknown[]): net.Server {
    const { path } = propertiesOf(args[0]);
    if (typeof path !== 'string' || !fs.realpathSync(dirname(path)).startsWith(folder))
      return Reflect.apply(listen, this, args);
    const error = Object.assign(new Error(`listen ENOTSUP: ${path}`), { code: 'ENOTSUP', syscall: 'listen' });
    process.nextTick(() => this.emit('error', error));
    return this;
  }
  Object.assign(net.Server.prototype, { listen: refusing });
  return () => void Object.assign(net.Server.prototype, { listen });
}

/** Only for the question whether a name exists. */
export function ignoreCase(folder: string): Undo {
  const { existsSync } = fs;
  const hasTwin = (path: string): boolean =>
    path.startsWith(`${folder}/`) &&
    existsSync(dirname(path)) &&
    fs.readdirSync(dirname(path)).some((name) => name.toLowerCase() === basename(path).toLowerCase());
  Object.assign(fs, { existsSync: (path: string) => existsSync(path) || hasTwin(String(path)) });
  return () => void Object.assign(fs, { existsSync });
}

/** `statfs` reports 2 MiB free of 1 GiB, in blocks of 4 KiB */
export function reportVirtiofs(): Undo {
  const { statfsSync } = fs;
  const space = { bsize: 1 << 20, blocks: 262_144, bavail: 512, frsize: 4096 };
  Object.assign(fs, { statfsSync: () => space });
  return () => void Object.assign(fs, { statfsSync });
}
