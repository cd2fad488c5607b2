/**
 * `app.page` for a plugin. The page's API is served over HTTP, and a runtime may have no server for it. So the first call of that API
 * opens a socket in a private folder, which closes with the runtime.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Log } from '../../../kit/logger.ts';
import { runtimeClosedError } from '../../../kit/runtime-closed.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { type HttpLink, linkToOwner } from '../../calls/link/http-link.ts';
import type { AppPageOptions } from '../../calls/operations/page-options.ts';
import { JoinFolder } from '../../data/directory/join-folder.ts';
import { servePage } from '../page-server/mounted-page.ts';
import { openGuestApi } from './guest-api.ts';

const links = new WeakMap<Runtime, Promise<HttpLink>>();

export function serveOwnPage(runtime: Runtime, request: Request, options: AppPageOptions, log: Log): Promise<Response> {
  return servePage(request, options, () => {
    const link = links.getOrInsertComputed(runtime, () => openLink(runtime, log));
    link.catch(() => links.delete(runtime));
    return link;
  });
}

async function openLink(runtime: Runtime, log: Log): Promise<HttpLink> {
  if (runtime.isStopping) throw runtimeClosedError();
  const dataDir = mkdtempSync(join(tmpdir(), 'threadkeeper-page-'));
  const folder = new JoinFolder(dataDir);
  const link = linkToOwner(folder, { dataDir, log });
  const opening = openGuestApi(folder.ownerSocket, runtime, log);
  runtime.parts.ports.add({
    async close() {
      await (await opening.catch(() => null))?.close();
      link.close();
      rmSync(dataDir, { recursive: true, force: true });
    },
  });
  await opening;
  return link;
}
