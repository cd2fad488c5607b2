/** Collects the notices of many sources for `status`, and logs the new ones. The pipelines have one board, and the event log has one. */

import { type FollowNotices, type NoticeSource, noticeOf, SaidRemarks } from '../../../core/events/notices/remarks.ts';
import type { Notice } from '../../../core/kit/findings/notice.ts';

interface Followed {
  readonly source: NoticeSource;
  readonly signal: AbortSignal;
  readonly said: SaidRemarks;
  measuring: Promise<void> | null;
}

export class NoticeBoard {
  readonly #followed = new Set<Followed>();
  readonly #warn: (text: string, pipeline: string | undefined) => void;

  constructor(warn: (text: string, pipeline: string | undefined) => void) {
    this.#warn = warn;
  }

  /** Follows sources until the signal aborts. */
  until(signal: AbortSignal): FollowNotices {
    return (source) => {
      const followed: Followed = { source, signal, said: new SaidRemarks(), measuring: null };
      this.#dropEnded();
      this.#followed.add(followed);
      return () => void this.#read(followed);
    };
  }

  /** It logs those that are new. */
  current(): readonly Notice[] {
    this.#dropEnded();
    return [...this.#followed].flatMap((followed) => this.#read(followed));
  }

  /** Makes the next `current` exact. It may wait for a broker, and never rejects. */
  async measure(): Promise<void> {
    this.#dropEnded();
    const measured = [...this.#followed].filter(({ source }) => source.measure !== undefined);
    await Promise.all(measured.map((followed) => (followed.measuring ??= this.#measure(followed))));
  }

  async #measure(followed: Followed): Promise<void> {
    const measure = async () => await followed.source.measure?.();
    // An outage is a finding, and the source keeps what it knew before.
    await measure().catch(() => {});
    followed.measuring = null;
    this.#read(followed);
  }

  #read(followed: Followed): readonly Notice[] {
    if (followed.signal.aborted) return [];
    const remarks = [...followed.source.list()];
    for (const { detail, advice, pipeline } of followed.said.update(remarks).map(noticeOf))
      this.#warn(`${detail}. ${advice}`, pipeline);
    return remarks.map(noticeOf);
  }

  #dropEnded(): void {
    for (const followed of this.#followed) if (followed.signal.aborted) this.#followed.delete(followed);
  }
}
