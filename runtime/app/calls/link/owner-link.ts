/** The link to the process that owns a data directory, over its socket. */

import type { Log } from '../../../kit/logger.ts';
import type { JoinFolder } from '../../data/directory/join-folder.ts';
import { HttpLink } from './http-link.ts';

interface OwnerLinkOptions {
  readonly dataDir: string;
  readonly log: Log;
  readonly connectTimeoutMs?: number | undefined;
}

export function linkToOwner(
  folder: JoinFolder,
  { dataDir, log, connectTimeoutMs = 30_000 }: OwnerLinkOptions,
): HttpLink {
  const owner = { dataDir, socketPath: folder.ownerSocket, restorePath: (): void => void folder.ensureShortPath() };
  const warn = (text: string): void => log('warn', text);
  return new HttpLink({
    url: new URL('http://localhost/'),
    password: undefined,
    ca: undefined,
    connectTimeoutMs,
    warn,
    owner,
  });
}
