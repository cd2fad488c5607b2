/** The notice that a live result is overdue. core/events/time/overdue.ts decides that, for the hold and for `merge`. */

import { completing, type FollowNotices, type Remark } from '../../../core/events/notices/remarks.ts';
import { OVERDUE_MS } from '../../../core/events/time/overdue.ts';
import { LET_FEEDER_CATCH_UP } from '../../../core/kit/findings/notice.ts';

const SPAN = `${OVERDUE_MS / 1000} s`;
const RESULT = `a result of live events is more than ${SPAN} overdue`;
/** Only the rc file's window and join have the option `hold`, which the usual advice names. */
const WAITERS = {
  operator: { what: RESULT },
  definition: { what: RESULT, advice: LET_FEEDER_CATCH_UP },
  merge: { what: `live events have waited for more than ${SPAN} in its merge`, advice: LET_FEEDER_CATCH_UP },
};

export class OverdueNotice {
  readonly #waiter: keyof typeof WAITERS;
  readonly #announce: () => void;
  readonly #cause: () => string | null;

  /** @param cause  null while nothing is overdue */
  constructor(waiter: keyof typeof WAITERS, pipeline: string, follow: FollowNotices, cause: () => string | null) {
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
    if (cause === null) return [];
    const { what, ...advice } = WAITERS[this.#waiter];
    return [{ code: 'result-overdue', subject: cause, detail: `${what}, because ${cause}`, ...advice }];
  }
}
