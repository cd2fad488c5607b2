/**
 * An ensemble's ports and addresses: the configured ones, and those advertised to clients.
 */

import { hostname } from 'node:os';
import type { EnsembleMember } from '../../../core/ensemble/server/ensemble-config.ts';
import type { PeerId } from '../../../core/kit/ids.ts';
import type { EnsembleConfig } from './ensemble-config.ts';

export interface EnsemblePort {
  /** The setting that it comes from. */
  readonly key: 'clientPort' | 'secureClientPort' | 'adminPort' | 'metricsPort' | 'kafkaPort' | 'registryPort' | 'ui';
  /** For messages: `client port of replica 1`. */
  readonly use: string;
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
}

/** The port of the replica at `index` (from 0). 0: any free port; null: none. */
export function portAt(first: number | null, index: number): number | null {
  return first === null || first === 0 ? first : first + index;
}

/** The same for TLS, where a server may have a port of its own. */
export function securePortOf(
  { secureClientPort, servers }: Pick<EnsembleConfig, 'secureClientPort' | 'servers'>,
  index: number,
): number | null {
  if (secureClientPort === null || secureClientPort === 0) return secureClientPort;
  return servers[index]?.secureClientPort ?? secureClientPort + index;
}

/** Every port of a configuration, for `doctor` and `config lint`. */
export function allPorts(ensemble: EnsembleConfig): readonly EnsemblePort[] {
  const { ui } = ensemble;
  const page = ui === null ? [] : [{ key: 'ui', use: USES.ui, host: ui.host, port: ui.port } as const];
  return [...ensemblePorts(ensemble), ...page];
}

/** The ports that must be free for a start. That of the web page is not: without it, everything else works. */
export function ensemblePorts(ensemble: EnsembleConfig): readonly EnsemblePort[] {
  const { connect, servers, secureHost, adminPort, adminHost, metricsPort, kafkaPort } = ensemble;
  if (connect !== null) {
    const host = adminHost ?? ensemble.host;
    const ports = { adminPort, metricsPort };
    return (['adminPort', 'metricsPort'] as const).flatMap((key) => {
      const port = ports[key];
      return port === null ? [] : [{ key, use: USES[key], host, port }];
    });
  }
  const ofReplicas = servers.flatMap(({ id, host, clientPort }, index) => {
    const portFor = (key: EnsemblePort['key'], port: number | null, address: string | null): EnsemblePort[] =>
      port === null ? [] : [{ key, use: `${USES[key]} of replica ${id}`, host: address ?? host, port }];
    return [
      ...portFor('clientPort', clientPort, null),
      ...portFor('secureClientPort', securePortOf(ensemble, index), secureHost),
      ...portFor('adminPort', portAt(adminPort, index), adminHost),
      ...portFor('metricsPort', portAt(metricsPort, index), adminHost),
      ...portFor('kafkaPort', portAt(kafkaPort, index), null),
    ];
  });
  const { host, registryPort: port } = ensemble;
  return port === null ? ofReplicas : [...ofReplicas, { key: 'registryPort', use: USES.registryPort, host, port }];
}

const USES = {
  clientPort: 'client port',
  secureClientPort: 'secure port',
  adminPort: 'admin port',
  metricsPort: 'metrics port',
  kafkaPort: 'Kafka port',
  registryPort: 'schema registry',
  ui: 'web page',
} as const;

const EVERY_INTERFACE: ReadonlySet<string> = new Set(['0.0.0.0', '::']);

interface MemberAddress {
  readonly id: PeerId;
  readonly role: EnsembleMember['role'];
  /** The address to listen on. */
  readonly host: string;
  /** null: not known yet. 0: none. */
  readonly port: number | null;
  /** Whether this address is advertised to clients. Default true. */
  readonly isAdvertised?: boolean;
}

/** The members as /zookeeper/config lists them. @returns null until every port is known */
export function ensembleMembers(addresses: readonly MemberAddress[]): readonly EnsembleMember[] | null {
  const members: EnsembleMember[] = [];
  for (const { id, role, host, port, isAdvertised = true } of addresses) {
    if (port === null) return null;
    // A replica that listens on all addresses is listed under the machine's name, as people write it in a zoo.cfg.
    const name = EVERY_INTERFACE.has(host) ? hostname() : host;
    members.push({ id, role, host: name, clientHost: isAdvertised && port !== 0 ? host : null, clientPort: port });
  }
  return members;
}
