/**
 * Thrown when the leader rejects a request while preparing it, and caught within core/ensemble/server. It becomes an
 * error txn, so the failed write gets a zxid and is ordered like any other. It is not an Error, because rejections are
 * routine, and a stack trace would cost more than the rest of the request.
 */

import { type OutcomeCode, zkCodeOf } from '../../../kit/errors.ts';

export class RequestRefused {
  readonly zkCode: number;

  constructor(code: OutcomeCode) {
    this.zkCode = zkCodeOf(code);
  }
}
