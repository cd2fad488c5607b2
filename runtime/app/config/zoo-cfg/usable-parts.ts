/**
 * Replaces the parts of a zoo.cfg that this machine cannot use, such as an address, a login configuration or keys of another machine. As in
 * ZooKeeper, each of them disables one feature with a warning, and the start continues.
 */

import { ConfigError } from '../../../../core/kit/errors.ts';
import type { EnsembleConfig } from '../../../ensemble/settings.ts';
import { hasTls, NO_SERVER_SECTION, readAuthSettings } from '../../../ensemble/settings.ts';
import { listenError } from '../../../kit/listen-error.ts';

export interface UsableParts {
  readonly config: EnsembleConfig;
  /** The replaced parts, one line each. */
  readonly warnings: readonly string[];
}

const OWN_HOST = '127.0.0.1';

export async function usableParts(asked: EnsembleConfig): Promise<UsableParts> {
  const warnings: string[] = [];
  const config = await withOwnHosts(asked, warnings);
  return { config: { ...config, ...usableLogin(config, warnings), ...(await usableTls(config, warnings)) }, warnings };
}

function usableLogin(config: EnsembleConfig, warnings: string[]): Partial<EnsembleConfig> {
  try {
    readAuthSettings(config);
    return {};
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    warnings.push(`${error.message}: nobody can log in by SASL`);
    // Without a section for servers, ZooKeeper has no SASL and lets clients in without it.
    const isOff = error.problems.every(({ found }) => found === NO_SERVER_SECTION) && !config.sessionRequireClientSasl;
    return { jaasFile: null, saslUsers: config.saslUsers ?? (isOff ? null : {}) };
  }
}

async function usableTls(config: EnsembleConfig, warnings: string[]): Promise<Partial<EnsembleConfig>> {
  const isPlainOpen = config.servers.some(({ host, clientPort }) => host !== OWN_HOST || clientPort !== 0);
  // Without a plain port no client could connect, so let the start fail.
  if (!hasTls(config) || !isPlainOpen) return {};
  const { readTlsSettings } = await import('../../../ensemble/files.ts');
  try {
    readTlsSettings(config);
    return {};
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    warnings.push(`${error.message.replaceAll('\n', '; ')}: no port speaks TLS`);
    return { secureClientPort: null, clientPortUnification: false };
  }
}

async function withOwnHosts(config: EnsembleConfig, warnings: string[]): Promise<EnsembleConfig> {
  const { adminHost, secureHost, servers } = config;
  const named = new Set([config.host, adminHost, secureHost, ...servers.map(({ host }) => host)]);
  const instead = new Map<string, string>();
  for (const host of named) {
    const problem = host === null ? null : await listenError(host, 0);
    if (host === null || problem === null) continue;
    instead.set(host, OWN_HOST);
    warnings.push(
      `${host} is not an address of this machine (${problem.code ?? problem.message}): listening on ${OWN_HOST} instead`,
    );
  }
  const ownOf = (host: string): string => instead.get(host) ?? host;
  return {
    ...config,
    host: ownOf(config.host),
    adminHost: adminHost === null ? null : ownOf(adminHost),
    secureHost: secureHost === null ? null : ownOf(secureHost),
    // A loopback address must not be advertised to clients on other machines.
    servers: servers.map((server) => {
      return instead.has(server.host) ? { ...server, host: ownOf(server.host), advertised: false } : server;
    }),
  };
}
