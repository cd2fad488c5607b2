/** What an owner tells its guests for their checks. Only the socket for guests has these requests. */

import { fieldOf } from '../../../../core/events/plan/config-shape.ts';
import { text } from '../../../../core/kit/fields.ts';
import { allPorts } from '../../../ensemble/settings.ts';
import { type AdminRequestGroup, answered } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { znodeBytes } from '../requests/znode-requests.ts';

export const CHECK_REQUESTS: AdminRequestGroup<Runtime> = {
  'join.claim': answered('change', {}, (_, { host }) => host.parts.role.claim(host.pipelines)),
  'join.claimForTables': answered('change', {}, (_, { host }) => host.parts.role.claimForTables(host.pipelines)),
  'join.pipelines': answered('read', {}, (_, { host }) => host.pipelines.config.pipelines.map(({ name }) => name)),
  'join.code': answered('read', {}, async (_, { host }) =>
    (await import('./owners-code.ts')).describeCode(host.pipelines),
  ),
  'join.ports': answered('read', {}, (_, { host }) => portsOf(host)),
  'join.znode': answered('read', { path: text() }, async ({ path }, { host }) =>
    (await znodeBytes(host, path)).toString(),
  ),
};

/** The configured ports, which a starting runtime may still open, and those that the system has chosen. */
async function portsOf(runtime: Runtime): Promise<readonly number[]> {
  const { ensemble, pipelines } = runtime.pipelines.config;
  // A status waits for every replica and plugin, so it is read only if nothing else knows the Kafka ports.
  const brokers = ensemble.kafkaPort === 0 || ensemble.kafkaPortFallback ? (await runtime.status()).replicas : [];
  return [
    ...allPorts(ensemble).map(({ port }) => port),
    ...pipelines.map(({ generator }) => fieldOf(generator?.options, 'port')),
    ...runtime.state.replicas.flatMap((one) => [one.clientPort, one.secureClientPort, one.adminPort, one.metricsPort]),
    ...brokers.map(({ kafkaPort }) => kafkaPort),
    runtime.registryUrl?.split(':').at(-1),
  ]
    .map(Number)
    .filter((port) => port > 0);
}
