/** The notice that a live result is overdue. core/events/time/overdue.ts decides that, for the hold and for `merge`. */

import { completing, type FollowNotices, type Remark } from '../../../../core/events/notices/remarks.ts';
import { OVERDUE_MS } from '../../../../core/events/time/overdue.ts';

const SPAN = `${OVERDUE_MS / 1000} s`;
const TEXTS = {
  hold: (cause: string) => `a result of live events is more than ${SPAN} overdue, because ${cause}`,
  merge: (cause: string) => `live events have waited for more than ${SPAN} in its merge, because ${cause}`,
};

export class OverdueNotice {
  readonly #waiter: keyof typeof TEXTS;
  readonly #announce: () => void;
  readonly #cause: () => string | null;

  /** @param cause  null while nothing is overdue */
  constructor(waiter: keyof typeof TEXTS, pipeline: string, follow: FollowNotices, cause: () => string | null) {
    this.#waiter = waiter;
    this.#cause = cause;
    this.#announce = completing(follow, (remark) => ({ ...remark, pipeline }))(this);
  }

  /** Logs it if it is new. */
  update(): void {
    this.#announce();
  }

  list(): readonly Remark[] {
    const cause = this.#cause();
    return cause === null ? [] : [{ code: 'result-overdue', subject: cause, detail: TEXTS[this.#waiter](cause) }];
  }
}
