/** One question to a running process over its local socket, on a connection of its own. */

import { AdminClient, type RequestParameters } from '../../runtime/kit/admin/admin-client.ts';

/** @throws as `AdminClient.connect` and `AdminClient.ask` */
export async function askAdmin(clientPort: number, request: string, params: RequestParameters = {}): Promise<unknown> {
  const client = await AdminClient.connect(clientPort);
  try {
    return await client.ask(request, params);
  } finally {
    client.close();
  }
}
