/** Operations on several znodes at once: multi, multiRead, and the list of a session's ephemerals. */

import { writeMultiOps, writeMultiReadOps } from '../../../core/ensemble/jute/multi.ts';
import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import { errorFromZkCode } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import type { CallOptions } from '../requests/call-options.ts';
import { checkPath } from '../requests/path.ts';
import { MULTI_READ_REPLY, MULTI_REPLY, NAMES_REPLY, type ReadResult } from '../requests/replies.ts';
import type { Requester } from '../requests/requester.ts';
import {
  type TransactionOp,
  type TransactionResult,
  toMultiOp,
  toTransactionResults,
} from '../requests/transaction.ts';
import { isSessionEnd } from '../session/pending-request.ts';

/** One read of a multiRead. */
export interface ReadOp {
  readonly type: 'getData' | 'getChildren';
  readonly path: string;
}

export async function multi(
  requester: Requester,
  ops: readonly TransactionOp[],
  options: CallOptions,
): Promise<readonly TransactionResult[]> {
  const { chroot } = requester;
  const body = ops.map((op) => toMultiOp(op.type === 'create' ? requester.withAcl(op.path, op) : op, chroot));
  const results = await requester.ask(OpCode.multi, { writeBody: writeMultiOps, body }, MULTI_REPLY, options);
  // The error is not in the reply's header, but in the result of the operation that failed.
  if (results.some((result) => result.type === 'error' && isSessionEnd(result.error))) requester.session.onExpired();
  return toTransactionResults(ops, results, chroot);
}

export async function multiRead(
  requester: Requester,
  ops: readonly ReadOp[],
  options: CallOptions,
): Promise<readonly ReadResult[]> {
  const body = ops.map((op) => {
    checkOptionNames('a read of multiRead', op, ['type', 'path']);
    const { type, path } = op;
    checkPath(path);
    return { type: OpCode[type], path: requester.chroot.toServer(path) };
  });
  const spec = { writeBody: writeMultiReadOps, body };
  const results = await requester.ask(OpCode.multiRead, spec, MULTI_READ_REPLY, options);
  return results.map((result, index) =>
    result.type === 'error'
      ? { type: 'error', error: errorFromZkCode(result.error, ops[index]?.path ?? null) }
      : result,
  );
}

export async function getEphemerals(requester: Requester, prefix: string, options: CallOptions): Promise<string[]> {
  const paths = await requester.askPath(OpCode.getEphemerals, prefix, NAMES_REPLY, options);
  const { chroot } = requester;
  // The server compares strings: for the chroot /app it also returns what is below /apple.
  return paths.filter((path) => chroot.holds(path)).map((path) => chroot.toClient(path));
}
