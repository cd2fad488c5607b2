/**
 * The connect string of every ZooKeeper client: `host:port,host:port/chroot`.
 *
 * Parses a string into servers and a chroot. The default port is 2181, IPv6 addresses are in brackets, spaces around
 * servers are ignored, and an optional chroot follows the last server. Anything else throws a ConfigError.
 */

import { ConfigError } from '../../../core/kit/errors.ts';
import { pathProblem } from '../requests/path.ts';

const DEFAULT_PORT = 2181;
const SERVERS = 'host[:port][,host[:port]…][/chroot]';

export interface ServerAddress {
  readonly host: string;
  readonly port: number;
}

interface ConnectString {
  readonly servers: readonly ServerAddress[];
  /** Prefix of every path, without a slash at its end; empty for none. */
  readonly chroot: string;
}

/** @throws ConfigError for an empty list, an empty host, a port outside 1 … 65535, or a chroot that is not a valid path */
export function parseConnectString(text: string): ConnectString {
  // Usually an environment variable that is not set.
  if (typeof text !== 'string') throw refused('servers', SERVERS, String(text));
  const slash = text.indexOf('/');
  const list = slash < 0 ? text : text.slice(0, slash);
  const chroot = slash < 0 ? '/' : text.slice(slash);
  const problem = pathProblem(chroot);
  if (problem !== null) throw refused('chroot', `a path such as /app (${problem})`, chroot);
  return { servers: list.split(',').map(parseServer), chroot: chroot === '/' ? '' : chroot };
}

export function formatServer({ host, port }: ServerAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

function parseServer(text: string): ServerAddress {
  const match = /^\s*(?:\[([^\]]+)\]|([^:[\]\s]+))(?::(\d{1,5}))?\s*$/.exec(text);
  const host = match?.[1] ?? match?.[2];
  const port = match?.[3] === undefined ? DEFAULT_PORT : Number(match[3]);
  if (host === undefined || port < 1 || port > 65_535) throw refused('servers', SERVERS, text);
  return { host, port };
}

function refused(key: string, expected: string, found: string): ConfigError {
  return new ConfigError([{ origin: 'connect string', key, expected, found: `"${found}"` }]);
}
