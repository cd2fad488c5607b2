/** The requests that carry ZooKeeper's protocol. See coordination/carrier.ts and coordination/relay.ts. */

import { text } from '../../../../core/kit/fields.ts';
import { type AdminContext, type AdminRequestGroup, answered, streamed } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import type { ConnectionPiece } from '../../calls/coordination/carrier.ts';
import { batchesOf, withHeartbeats } from './streams.ts';

export const SESSION_REQUESTS = {
  'runtime.sessions': answered('privileged', {}, async (_, { host }) => (await host.coordination()).relay.settings),
  'runtime.connect': streamed('privileged', {}, (_, context) => withHeartbeats(piecesOf(context))),
  // Only the caller of `runtime.connect` knows the connection's id.
  'runtime.send': answered('traffic', { connection: text(), data: text() }, async ({ connection, data }, { host }) =>
    (await host.coordination()).relay.send(connection, Buffer.from(data, 'base64')),
  ),
} satisfies AdminRequestGroup<Runtime>;

async function* piecesOf({ host, isOwnCall, signal }: AdminContext<Runtime>): AsyncGenerator<ConnectionPiece> {
  const { relay } = await host.coordination();
  for await (const { items } of batchesOf(() => relay.connect(isOwnCall === true), signal)) yield* items;
}
