/**
 * The addresses of a server's name at this moment. Names are resolved at each attempt to connect, because servers move
 * to other addresses behind the same name; an address is taken as it is.
 *
 * All addresses of a name are tried in one attempt, one after the other: the first of them by chance, so that clients
 * spread, and at each later attempt the next one, so that an address that swallows packets does not hide the others.
 */

import { isIP } from 'node:net';
import { chance } from '../../kit/random.ts';
import type { ServerAddress } from './connect-string.ts';

/** Every IP address of a host name, in any order. Rejects, or is empty, if the name has no address. */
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

/** As every program of this machine resolves names: by its files and its name service. */
async function systemLookUp(host: string): Promise<readonly string[]> {
  const { lookup } = await import('node:dns/promises');
  return (await lookup(host, { all: true })).map(({ address }) => address);
}
