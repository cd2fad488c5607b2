/** A notice that stays for a day after a step has last seen its cause. */

import type { StepContext } from 'threadkeeper/plugin';
import type { Remark } from '../../../core/events/notices/remarks.ts';

const SHOWN_MS = 86_400_000;

export class Sightings {
  readonly #code: Remark['code'];
  readonly #clock: StepContext['clock'];
  readonly #announce: (() => void) | undefined;
  /** By subject. */
  readonly #seen = new Map<string, { readonly detail: string; atMs: number }>();

  constructor(code: Remark['code'], { clock, followNotices }: StepContext) {
    this.#code = code;
    this.#clock = clock;
    this.#announce = followNotices?.(this);
  }

  /** @param describe  is called only the first time */
  add(subject: string, describe: () => string): void {
    const [known, atMs] = [this.#seen.get(subject), this.#clock.elapsedMs()];
    if (known !== undefined) known.atMs = atMs;
    else {
      this.#seen.set(subject, { detail: describe(), atMs });
      this.#announce?.();
    }
  }

  *list(): Iterable<Remark> {
    for (const [subject, { detail, atMs }] of this.#seen)
      if (this.#clock.elapsedMs() - atMs < SHOWN_MS) yield { code: this.#code, subject, detail };
  }
}
