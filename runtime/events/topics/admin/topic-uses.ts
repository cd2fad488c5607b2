/** Counts the users of each topic. A topic in use cannot be deleted. */

export class TopicUses {
  readonly #counts = new Map<string, number>();

  has(topic: string): boolean {
    return (this.#counts.get(topic) ?? 0) > 0;
  }

  /** @returns a function that ends the use; idempotent */
  begin(topic: string): () => void {
    this.#counts.set(topic, (this.#counts.get(topic) ?? 0) + 1);
    let isOver = false;
    return () => {
      if (!isOver) this.#counts.set(topic, (this.#counts.get(topic) ?? 1) - 1);
      isOver = true;
    };
  }
}
