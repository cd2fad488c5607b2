/**
 * Joins what one turn has for the partitions of an owner, such as batches, into one request for each topic. A request costs as much as a
 * hundred events on either thread, and a publish or a transaction has little for each of many partitions.
 *
 * The partitions of a request are synced together, and answered together.
 */

/** Resolves with an answer for each item, in their order. */
type Send<Item, Answer> = (topic: string, items: readonly Item[]) => Promise<readonly Answer[]>;

interface QueuedItem<Item, Answer> {
  readonly item: Item;
  readonly resolve: (answer: Answer) => void;
  readonly reject: (error: unknown) => void;
}

/** With more bytes than this, a request leaves at once: one frame must not fill the link. */
const REQUEST_BYTES = 1 << 20;

export class JoinedRequests<Item, Answer> {
  readonly #send: Send<Item, Answer>;
  #byTopic = new Map<string, QueuedItem<Item, Answer>[]>();
  #bytes = 0;

  constructor(send: Send<Item, Answer>) {
    this.#send = send;
  }

  /** The items of a topic arrive in the order of the calls. */
  add(topic: string, item: Item, bytes: number): Promise<Answer> {
    return new Promise((resolve, reject) => {
      if (this.#byTopic.size === 0) queueMicrotask(() => this.flush());
      const waiting = { item, resolve, reject };
      this.#byTopic.getOrInsert(topic, []).push(waiting);
      this.#bytes += bytes;
      if (this.#bytes >= REQUEST_BYTES) this.flush();
    });
  }

  /** Sends the waiting items now, for a request that must arrive after them. */
  flush(): void {
    const topics = this.#byTopic;
    this.#byTopic = new Map();
    this.#bytes = 0;
    for (const [topic, waiting] of topics) void this.#request(topic, waiting);
  }

  async #request(topic: string, waiting: readonly QueuedItem<Item, Answer>[]): Promise<void> {
    const items = waiting.map(({ item }) => item);
    try {
      const answers = await this.#send(topic, items);
      for (const [at, answer] of answers.entries()) waiting[at]?.resolve(answer);
    } catch (error) {
      for (const { reject } of waiting) reject(error);
    }
  }
}
