/**
 * The ensemble's own configuration, as in /zookeeper/config: parsed, read, changed and followed. It has a line for each
 * server, group and weight lines, and the version, which is the zxid of the reconfiguration that made it, in hexadecimal.
 *
 *     server.1=host:2888:3888:participant;0.0.0.0:2181
 *     version=100000000
 *
 * On a standalone server it is empty, with no servers and a null version.
 */

import { OpCode } from '../../core/ensemble/jute/op-code.ts';
import { writeReconfigRequest, writeWatchableRequest } from '../../core/ensemble/jute/request.ts';
import type { Stat } from '../../core/ensemble/jute/stat.ts';
import { readEnsembleConfig } from '../../core/ensemble/server/ensemble-config.ts';
import type { JuteReader } from '../../core/kit/jute-reader.ts';
import { checkOptionNames } from '../../core/kit/option-names.ts';
import { formatServer, type ServerAddress } from './connection/connect-string.ts';
import { ANY_VERSION, type CallOptions, type ReadOptions } from './requests/call-options.ts';
import { DATA_REPLY } from './requests/replies.ts';
import type { Requester } from './requests/requester.ts';
import type { WatchedEvent } from './watches/watches.ts';

/** The same for every chroot. */
export const CONFIG_PATH = '/zookeeper/config';

/** One server in the ensemble's membership. */
export interface EnsembleMember {
  readonly id: number;
  /** `host:quorumPort:electionPort`; several addresses of one server are separated by `|`. */
  readonly quorumAddress: string;
  readonly role: 'participant' | 'observer';
  /** Where clients connect, or null if the configuration does not say. */
  readonly clientAddress: ServerAddress | null;
}

/** The ensemble's membership, as a client reads it. */
export interface EnsembleConfig {
  /** The raw content of the znode. */
  readonly text: string;
  /** In the order in which they are listed. */
  readonly members: readonly EnsembleMember[];
  /** The configuration's version, or null if it has none. */
  readonly version: number | null;
  /** The Stat of /zookeeper/config. */
  readonly stat: Stat;
}

export function parseEnsembleConfig(data: Uint8Array | null, stat: Stat): EnsembleConfig {
  const text = data === null ? '' : Buffer.from(data).toString('utf8');
  const { servers, version } = readEnsembleConfig(text);
  const members = servers.map(({ clientPart, ...server }) => ({
    ...server,
    clientAddress: parseClientAddress(clientPart),
  }));
  return { text, members, version, stat };
}

/**
 * Builds a connect string from the members' client addresses. Empty if no member has one.
 *
 * @example
 * const config = await client.getConfig();
 * clientConnectString(config).split(',').length; // → 3
 */
export function clientConnectString({ members }: EnsembleConfig): string {
  return members
    .flatMap(({ clientAddress }) => (clientAddress === null ? [] : [formatServer(clientAddress)]))
    .join(',');
}

/** `port` or `host:port`, an IPv6 host in brackets; without a host the server listens on all its addresses. */
function parseClientAddress(text: string): ServerAddress | null {
  const match = /^(?:(?:\[([^\]]+)\]|([^:[\]]+)):)?(\d{1,5})$/.exec(text);
  if (match === null) return null;
  return { host: match[1] ?? match[2] ?? '0.0.0.0', port: Number(match[3]) };
}

/**
 * A membership change: servers that join and leave, or the complete new list of members. Give each server as a
 * configuration line with its client port, such as `server.4=host:2888:3888:participant;2181`.
 */
export type Reconfiguration = { readonly fromVersion?: number | undefined } & (
  | {
      /** An existing server with the same id is replaced. */
      readonly joining?: readonly string[] | undefined;
      /** Server ids. Unknown ones are ignored. */
      readonly leaving?: readonly (number | string)[] | undefined;
      readonly members?: undefined;
    }
  | { readonly members: readonly string[]; readonly joining?: undefined; readonly leaving?: undefined }
);

export function getConfig(requester: Requester, { watch, signal }: ReadOptions): Promise<EnsembleConfig> {
  const { session } = requester;
  return new Promise((resolve, reject) => {
    const body = { path: CONFIG_PATH, watch: watch !== undefined };
    const spec = { op: OpCode.getData, writeBody: writeWatchableRequest, body, path: CONFIG_PATH, shape: CONFIG_REPLY };
    const watchAndResolve = (config: EnsembleConfig): void => {
      if (watch !== undefined) session.watches.add('data', CONFIG_PATH, watch);
      resolve(config);
    };
    session.submit(spec, { resolve: watchAndResolve, reject }, signal);
  });
}

export async function reconfig(
  requester: Requester,
  change: Reconfiguration,
  options: CallOptions,
): Promise<EnsembleConfig> {
  checkOptionNames('the change of reconfig', change, ['joining', 'leaving', 'members', 'fromVersion']);
  const { joining, leaving, members, fromVersion = ANY_VERSION } = change;
  const body = {
    joining: joining?.join(',') ?? null,
    leaving: leaving?.join(',') ?? null,
    newMembers: members?.join(',') ?? null,
    curConfigId: fromVersion,
  };
  return await requester.ask(OpCode.reconfig, { writeBody: writeReconfigRequest, body }, CONFIG_REPLY, options);
}

const CONFIG_REPLY = {
  decode: (reader: JuteReader): EnsembleConfig => {
    const { data, stat } = DATA_REPLY.decode(reader);
    return parseEnsembleConfig(data, stat);
  },
};

/**
 * Keeps a client's list of servers as the ensemble itself has it: reads the configuration with a watch, and again at each
 * change, and hands the servers on. A configuration without client addresses, such as a standalone server's, says nothing.
 *
 * A client stays where it was sent. An address that it was given and that no configuration has named leads through
 * something else (a relay, a port mapping, the name of a service), behind which the named ones may be out of reach: it
 * stays on the list, and a client that is connected to it is not moved. An address that a configuration has named once goes
 * when the ensemble drops it.
 *
 * One read or one watch at any moment. A read that fails is made again with the next connection; while it is refused
 * (the ACL of /zookeeper/config, a server before 3.5), the list stays as it is.
 */
export class ConfigFollower {
  /** What the user has named last, without what configurations have. */
  given: readonly ServerAddress[];
  readonly #requester: Requester;
  #isFollowing = false;

  constructor(requester: Requester, given: readonly ServerAddress[]) {
    this.#requester = requester;
    this.given = given;
    requester.session.onState((state) => {
      if (state === 'connected' || state === 'reconnected') this.#follow();
    });
  }

  #follow(): void {
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    this.#read().catch(() => {
      this.#isFollowing = false;
    });
  }

  async #read(): Promise<void> {
    const named = reachableServers(await getConfig(this.#requester, { watch: this.#onEvent }));
    if (named.length === 0) return;
    const names = new Set(named.map(formatServer));
    this.given = this.given.filter((server) => !names.has(formatServer(server)));
    const { session } = this.#requester;
    const { server } = session.link;
    const stays = server !== null && this.given.some((each) => formatServer(each) === formatServer(server));
    session.updateServers([...named, ...this.given], { stays });
  }

  readonly #onEvent = ({ type }: WatchedEvent): void => {
    this.#isFollowing = false;
    if (type !== 'sessionEnded') this.#follow();
  };
}

/** The addresses for clients on other machines. A server that listens on all its addresses is reached like by the other servers. */
export function reachableServers({ members }: EnsembleConfig): readonly ServerAddress[] {
  return members.flatMap(({ quorumAddress, clientAddress }) => {
    if (clientAddress === null || !WILDCARDS.includes(clientAddress.host)) return clientAddress ?? [];
    const host = /^(?:\[([^\]]+)\]|([^:]+)):/.exec(quorumAddress);
    return { host: host?.[1] ?? host?.[2] ?? clientAddress.host, port: clientAddress.port };
  });
}

const WILDCARDS = ['0.0.0.0', '::', '0:0:0:0:0:0:0:0'];
