/**
 * Finds out what a folder's file system can do, by trying it. Its type says too little: the shared folders of Docker Desktop and WSL
 * are FUSE or 9P, and behave like the disk of the host.
 */

import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';

/**
 * Whether the folder can hold a file, but no Unix socket. Such disks refuse with ENOTSUP, EPERM or EIO, so the error code tells us
 * nothing.
 *
 * We also try a file, because a full disk or a lack of descriptors fails both. In that case the sockets must stay where they are, or
 * processes would look for each other in different places.
 */
export function lacksSockets(folder: string): boolean {
  const path = join(folder, probeName());
  // With `exclusive`, it binds before it returns, also in a cluster's worker.
  const server = net.createServer().on('error', () => {});
  const isBound = server.listen({ path, exclusive: true }).listening;
  server.close();
  return !isBound && withFile(path, () => true);
}

/** Whether `a` and `A` are one name in the folder, as by default on macOS and Windows. */
export function ignoresCase(folder: string): boolean {
  const name = probeName();
  return withFile(join(folder, name), () => fs.existsSync(join(folder, name.toUpperCase())));
}

/** No topic or pipeline has such a name. */
function probeName(): string {
  return `@probe-${randomBytes(4).toString('hex')}`;
}

/** False if the folder takes no file. */
function withFile(path: string, look: () => boolean): boolean {
  try {
    fs.writeFileSync(path, '', { mode: 0o600 });
    const result = look();
    fs.unlinkSync(path);
    return result;
  } catch {
    return false;
  }
}
