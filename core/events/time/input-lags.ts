/** Notices an input of a merge whose events come after later ones of another input, as when its outside producer is behind. */

export interface InputLag {
  readonly topic: string;
  /** The input with the newest event. */
  readonly leader: string;
  readonly lagMs: number;
}

export class InputLags {
  readonly #newestMs = new Map<string, number>();
  #leader = '';
  #leadMs = -Infinity;
  readonly #lags = new Map<string, InputLag>();

  /** Call it for each merged event. An input's own disorder is no lag, so only its newest time counts. */
  note(topic: string, timeMs: number): void {
    if (timeMs <= (this.#newestMs.get(topic) ?? -Infinity)) return;
    this.#newestMs.set(topic, timeMs);
    if (timeMs >= this.#leadMs) {
      this.#leader = topic;
      this.#leadMs = timeMs;
    } else if (!this.#lags.has(topic))
      this.#lags.set(topic, { topic, leader: this.#leader, lagMs: this.#leadMs - timeMs });
  }

  /** Each input's first lag since the last call. */
  take(): readonly InputLag[] {
    const lags = [...this.#lags.values()];
    this.#lags.clear();
    return lags;
  }
}
