/**
 * Resolves a server's host name. Names are resolved on each connection attempt, because a server can move to another
 * address. IP addresses are used as they are.
 *
 * One attempt tries all addresses of a name in turn. The first attempt starts at a random address to spread clients
 * out. Each later one starts at the next, so an address that drops packets does not hide the others.
 */

import { isIP } from 'node:net';
import { chance } from '../../kit/random.ts';
import type { ServerAddress } from './connect-string.ts';

/** Returns all IP addresses of a host name, in any order. Rejects or returns an empty array if it has none. */
export type LookUp = (host: string) => Promise<readonly string[]>;

/** Far more than a name has addresses. */
const FIRST_MAX = 1 << 16;

export class HostAddresses {
  readonly #lookUp: LookUp;
  readonly #random: () => number;
  /** By server: which of its addresses comes first at the next attempt. Forgotten with the server. */
  readonly #first = new WeakMap<ServerAddress, number>();

  constructor(lookUp: LookUp = systemLookUp, random: () => number = chance) {
    this.#lookUp = lookUp;
    this.#random = random;
  }

  /** The addresses for one attempt, in their order, at least one. @throws Error if the name leads nowhere */
  async next(server: ServerAddress): Promise<readonly string[]> {
    if (isIP(server.host) !== 0) return [server.host];
    // Resolvers rotate their answers; sorted, "the next one" means the same each time.
    const addresses = [...new Set(await this.#lookUp(server.host))].toSorted();
    if (addresses.length === 0) throw new Error(`the name ${server.host} has no address`);
    const first = this.#first.get(server) ?? Math.floor(this.#random() * FIRST_MAX);
    this.#first.set(server, first + 1);
    const at = first % addresses.length;
    return [...addresses.slice(at), ...addresses.slice(0, at)];
  }
}

/** Resolves a name with the system resolver, including the hosts file. */
async function systemLookUp(host: string): Promise<readonly string[]> {
  const { lookup } = await import('node:dns/promises');
  return (await lookup(host, { all: true })).map(({ address }) => address);
}
