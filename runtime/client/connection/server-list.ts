/**
 * Chooses which server to try next, and after which pause.
 *
 * The list is shuffled once, so that clients are spread over the servers, and is then tried in this order again and
 * again. Until every server has failed since the last success, the next attempt starts at once, because usually only one
 * server is down. After each round of failures the pause doubles, from 50 ms to 2 s. It is shortened by a random part, at
 * most half, so that not all clients return to a restarted ensemble at the same time. (ZooKeeper's own client sleeps up
 * to a second before every attempt.) `rebalance` chooses the order of a changed list.
 */

import { nextDelayMs, RECONNECTION } from '../../../core/kit/retry.ts';
import type { SessionClock } from '../session/clock.ts';
import { formatServer, type ServerAddress } from './connect-string.ts';

export interface ListOptions {
  /** Stay with the current server if it is on the new list, instead of rebalancing. Default false. */
  readonly stays?: boolean;
}

export class ServerList {
  #servers: readonly ServerAddress[];
  readonly #random: () => number;
  #index = 0;
  #failuresInARow = 0;

  constructor(servers: readonly ServerAddress[], clock: Pick<SessionClock, 'random'>, first?: ServerAddress) {
    this.#random = () => clock.random();
    this.#servers = this.#shuffle(servers);
    if (first !== undefined)
      this.#index = Math.max(
        0,
        this.#servers.findIndex((other) => isSameServer(other, first)),
      );
  }

  get size(): number {
    return this.#servers.length;
  }

  /** The server to try now. */
  get current(): ServerAddress {
    const server = this.#servers[this.#index];
    if (server === undefined) throw new RangeError('a connect string names at least one server');
    return server;
  }

  othersThan(server: ServerAddress): readonly ServerAddress[] {
    return this.#servers.filter((other) => !isSameServer(other, server));
  }

  /** The attempt after the next failure goes to this one. */
  tryNext(server: ServerAddress): void {
    const index = this.#servers.findIndex((other) => isSameServer(other, server));
    if (index >= 0) this.#index = this.#before(index);
  }

  /**
   * Replaces the list. The new one needs at least one server.
   * @param tried  the server that is connected or being tried, if any: the next failure is the end of that connection
   * @returns whether the client must leave it; the next attempt then goes to a random server
   */
  update(servers: readonly ServerAddress[], tried: ServerAddress | null, { stays = false }: ListOptions = {}): boolean {
    const current = tried ?? this.current;
    const after = this.#shuffle(servers);
    const { moves, order } = stays
      ? { moves: false, order: after }
      : rebalance({ before: this.#servers, after, current, chance: this.#random });
    this.#servers = order;
    this.#failuresInARow = 0;
    if (moves) this.#index = tried === null ? 0 : this.#before(0);
    else this.#index = order.findIndex((server) => isSameServer(server, current));
    return moves;
  }

  onConnected(): void {
    this.#failuresInARow = 0;
  }

  /** Moves on to the next server. @returns how long to wait before trying it, in milliseconds */
  onFailure(): number {
    this.#index = (this.#index + 1) % this.#servers.length;
    this.#failuresInARow += 1;
    const rounds = Math.floor(this.#failuresInARow / this.#servers.length);
    // With one server, the first failure is the end of a working connection, which is retried at once too.
    if (rounds === 0 || this.#failuresInARow === 1) return 0;
    if (this.#failuresInARow % this.#servers.length !== 0) return 0;
    return nextDelayMs(RECONNECTION, rounds, this.#random()) ?? 0;
  }

  #before(index: number): number {
    return (index + this.#servers.length - 1) % this.#servers.length;
  }

  #shuffle(servers: readonly ServerAddress[]): readonly ServerAddress[] {
    const shuffled = [...servers];
    for (let last = shuffled.length - 1; last > 0; last--) {
      const other = Math.floor(this.#random() * (last + 1));
      const kept = shuffled[last];
      const taken = shuffled[other];
      if (kept === undefined || taken === undefined) continue;
      shuffled[last] = taken;
      shuffled[other] = kept;
    }
    return shuffled;
  }
}

interface ListChange {
  readonly before: readonly ServerAddress[];
  /** In the order in which this client would walk round it: shuffled. */
  readonly after: readonly ServerAddress[];
  /** The server of `before` that holds the connection, or is tried next. */
  readonly current: ServerAddress;
  /** Each call another number in [0, 1). */
  readonly chance: () => number;
}

interface Rebalancing {
  /** The client must move to the first server of `order`. */
  readonly moves: boolean;
  /** All of `after`, in the order of the attempts. */
  readonly order: readonly ServerAddress[];
}

/**
 * Decides which server a client uses after the list of servers has changed, so that clients stay spread evenly although
 * they do not know each other. A pure function of both lists, the current server and a random number.
 *
 * If the list has grown, each client moves to a new server with the probability that gives every server the same share.
 * Otherwise only clients that lose their server move, to a kept or a new one, with the probability that fills all servers
 * equally. Source: ZooKeeper's StaticHostProvider (ZOOKEEPER-1355).
 */
export function rebalance({ before, after, current, chance }: ListChange): Rebalancing {
  const known = new Set(before.map(formatServer));
  const kept = after.filter((server) => known.has(formatServer(server)));
  const added = after.filter((server) => !known.has(formatServer(server)));
  const hasGrown = after.length > before.length;
  if (after.some((server) => isSameServer(server, current))) {
    const moves = hasGrown && chance() < 1 - before.length / after.length;
    return moves ? { moves, order: [...added, ...kept] } : { moves, order: after };
  }
  if (hasGrown) return { moves: true, order: [...added, ...kept] };
  // The removed servers had equally many clients, which now fill the kept and added servers up to the new share.
  const gone = before.length - kept.length;
  const keptShare = (kept.length * (before.length - after.length)) / (after.length * gone);
  return { moves: true, order: interleave(kept, added, () => chance() < keptShare) };
}

function isSameServer(one: ServerAddress, other: ServerAddress): boolean {
  return one.host === other.host && one.port === other.port;
}

/** Both lists in their own order; `takesFirst` decides at each step as long as there is a choice. */
function interleave<Item>(first: readonly Item[], second: readonly Item[], takesFirst: () => boolean): readonly Item[] {
  const order: Item[] = [];
  let at = 0;
  while (at < first.length && order.length - at < second.length) {
    const item = takesFirst() ? first[at++] : second[order.length - at];
    if (item !== undefined) order.push(item);
  }
  return [...order, ...first.slice(at), ...second.slice(order.length - at)];
}
