/**
 * Lends clients, each to one request at a time. A broker serves a connection's requests in order, so a request that shared one would
 * wait for all before it.
 *
 * A few clients serve all topics. But a write may wait many seconds for a replica, and that must not stop other topics. So a slow
 * request no longer counts towards the pool's size.
 */

const SLOW_MS = 500;
/** With the slow ones. Further requests wait. */
const CLIENTS_MAX = 64;

export class ClientPool<Client extends { close(): Promise<void> }> {
  readonly #size: number;
  readonly #create: () => Client;
  readonly #idle: Client[] = [];
  readonly #lent = new Set<Client>();
  readonly #slow = new Set<Client>();
  /** Oldest first. */
  readonly #waiting: { resolve(client: Client): void; reject(error: Error): void }[] = [];
  #isClosed = false;

  constructor(size: number, create: () => Client) {
    this.#size = size;
    this.#create = create;
  }

  /** @throws Error once the pool is closed */
  async use<Result>(request: (client: Client) => Promise<Result>): Promise<Result> {
    const client = await new Promise<Client>((resolve, reject) => {
      this.#waiting.push({ resolve, reject });
      this.#serve();
    });
    const timer = setTimeout(() => {
      this.#slow.add(client);
      this.#serve();
    }, SLOW_MS).unref();
    try {
      return await request(client);
    } finally {
      clearTimeout(timer);
      this.#takeBack(client);
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#serve();
    await Promise.all([...this.#idle, ...this.#lent].map((client) => client.close()));
  }

  #serve(): void {
    if (this.#isClosed) {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('the connections to Kafka are closed'));
    }
    while (this.#waiting.length > 0 && this.#lent.size < Math.min(this.#size + this.#slow.size, CLIENTS_MAX)) {
      const client = this.#idle.pop() ?? this.#create();
      this.#lent.add(client);
      this.#waiting.shift()?.resolve(client);
    }
  }

  #takeBack(client: Client): void {
    if (this.#isClosed) return;
    this.#lent.delete(client);
    this.#slow.delete(client);
    if (this.#idle.length < this.#size) this.#idle.push(client);
    else client.close().catch(() => {}); // it has no request that could fail
    this.#serve();
  }
}
