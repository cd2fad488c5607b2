/** Serves the HTTP API to the guests of a data directory. Only the socket's folder decides who may call. */

import http from 'node:http';
import { listen } from '../../../ensemble/monitoring.ts';
import type { Log } from '../../../kit/logger.ts';
import { readVersion } from '../../../kit/package-version.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { JOIN_HEADER, JOIN_PROTOCOL } from '../../calls/link/messages.ts';
import { FlowSampler } from '../../services/health/flow-sampler.ts';
import { ApiServer, refuse, WAITING_MAX } from '../http/api-server.ts';
import { dashboardRequests } from '../page-server/dashboard.ts';
import { adminRequests } from '../requests/all-requests.ts';
import { GUEST_REQUESTS } from '../requests/remote-requests.ts';
import { CHECK_REQUESTS } from './check-requests.ts';

export async function openGuestApi(path: string, runtime: Runtime, log: Log): Promise<{ close(): Promise<void> }> {
  let sampler: FlowSampler | undefined;
  const api = new ApiServer({
    ui: { host: 'localhost', password: null, readOnly: false },
    isTrusted: true,
    runtime: async () => runtime,
    async loadRequests() {
      sampler ??= new FlowSampler(log);
      return adminRequests(GUEST_REQUESTS, CHECK_REQUESTS, dashboardRequests(sampler));
    },
    sendFile: (_, response) => refuse(response, { status: 404, text: 'not found' }),
    log,
  });
  const server = http.createServer((request, response) => {
    const protocol = request.headers[JOIN_HEADER] ?? JOIN_PROTOCOL;
    if (protocol === JOIN_PROTOCOL) return void api.answer(request, response);
    const versions = `its owner runs Threadkeeper ${readVersion()} with protocol ${JOIN_PROTOCOL}, and this process has protocol ${protocol}`;
    refuse(response, { status: 403, text: `incompatible versions: ${versions}. Stop the old processes first` });
  });
  // A guest's idle connection is how it notices the owner's end.
  server.headersTimeout = 0;
  server.requestTimeout = 0;
  await listen(server, { path, exclusive: true, backlog: WAITING_MAX });
  return { close: () => api.close(server).finally(() => sampler?.close()) };
}
