/**
 * Lends clients, each to one request at a time. A broker serves a connection's requests in order, so a request that shared one would
 * wait for all before it.
 *
 * A few clients serve all topics while the broker responds at once. If it is far away, or a write waits for a replica, requests would
 * queue for them. So a request that has waited for a moment gets a new client, and the pool shrinks again once it needs fewer.
 */

/** A nearby broker frees a client sooner than a new one could connect. */
const WAIT_MS = 10;
const SHRINK_EVERY_MS = 2500;
/** Further requests wait. */
export const CLIENTS_MAX = 128;

interface Waiter<Client> {
  readonly resolve: (client: Client) => void;
  readonly reject: (error: Error) => void;
}

export class ClientPool<Client extends { close(): Promise<void> }> {
  readonly #sizeAtRest: number;
  readonly #create: () => Client;
  /** The last one is lent first. */
  readonly #idle: Client[] = [];
  readonly #lent = new Set<Client>();
  /** Oldest first. */
  readonly #waiting: Waiter<Client>[] = [];
  #size: number;
  /** The most clients that were lent at once since the last shrink. */
  #peak = 0;
  #nextGrowth: NodeJS.Timeout | undefined;
  #nextShrink: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(sizeAtRest: number, create: () => Client) {
    this.#sizeAtRest = sizeAtRest;
    this.#size = sizeAtRest;
    this.#create = create;
  }

  /** @throws Error once the pool is closed */
  async use<Result>(request: (client: Client) => Promise<Result>): Promise<Result> {
    const client = await new Promise<Client>((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#serve();
    });
    try {
      const result = await request(client);
      this.#idle.push(client);
      return result;
    } catch (error) {
      // A broker at its limit refuses new connections, so the retry should get one that works.
      this.#idle.unshift(client);
      throw error;
    } finally {
      this.#lent.delete(client);
      this.#serve();
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#nextShrink);
    this.#serve();
    await Promise.all([...this.#idle, ...this.#lent].map((client) => client.close()));
  }

  #serve(): void {
    if (this.#isClosed) {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('the connections to Kafka are closed'));
    }
    while (this.#waiting.length > 0 && this.#lent.size < this.#size) {
      const client = this.#idle.pop() ?? this.#create();
      this.#lent.add(client);
      this.#waiting.shift()?.resolve(client);
    }
    this.#peak = Math.max(this.#peak, this.#lent.size);
    this.#planGrowth();
  }

  #planGrowth(): void {
    if (this.#waiting.length > 0 && this.#size < CLIENTS_MAX) {
      this.#nextGrowth ??= setTimeout(() => this.#grow(), WAIT_MS).unref();
      return;
    }
    clearTimeout(this.#nextGrowth);
    this.#nextGrowth = undefined;
  }

  #grow(): void {
    this.#size = Math.min(this.#size + this.#waiting.length, CLIENTS_MAX);
    this.#serve();
    this.#planShrink();
  }

  #planShrink(): void {
    if (this.#size > this.#sizeAtRest) this.#nextShrink ??= setTimeout(() => this.#shrink(), SHRINK_EVERY_MS).unref();
  }

  #shrink(): void {
    this.#size = Math.max(this.#sizeAtRest, this.#peak);
    this.#peak = this.#lent.size;
    const spare = this.#idle.splice(0, this.#idle.length + this.#lent.size - this.#size);
    for (const client of spare) client.close().catch(() => {}); // it has no request that could fail
    this.#nextShrink = undefined;
    this.#planShrink();
  }
}
