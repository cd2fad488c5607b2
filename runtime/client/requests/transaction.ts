/**
 * Several writes that are applied together or not at all (multi): the operations, their results, and the error of a
 * refused transaction, which names the operation that was refused.
 */

import type { MultiOp, MultiResult } from '../../../core/ensemble/jute/multi.ts';
import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import { type Applied, EnsembleError, type OutcomeCode } from '../../../core/kit/errors.ts';
import { checkOptionNames } from '../../../core/kit/option-names.ts';
import { outcomeOf } from '../session/pending-request.ts';
import { ANY_VERSION } from './call-options.ts';
import { type CreateOptions, makeCreate } from './create-request.ts';
import { type Data, toBytes } from './data.ts';
import { type Chroot, checkPath } from './path.ts';

/** One operation of a transaction, with the same defaults as the client's method of that name. */
export type TransactionOp =
  | ({ readonly type: 'create'; readonly path: string; readonly data?: Data | undefined } & CreateOptions)
  | { readonly type: 'delete'; readonly path: string; readonly version?: number | undefined }
  | { readonly type: 'setData'; readonly path: string; readonly data: Data; readonly version?: number | undefined }
  /** The transaction fails unless the znode exists and has this version. */
  | { readonly type: 'check'; readonly path: string; readonly version: number };

/** The result of one operation. `stat` of a create is null on servers before 3.8.2. */
export type TransactionResult = Exclude<MultiResult, { readonly type: 'error' }>;

/**
 * A transaction failed, so none of it was applied, unless `applied` says that an earlier attempt may have been. `code`
 * and `path` come from the operation that failed.
 *
 * @example
 * const refused = await client.multi([{ type: 'check', path: '/none', version: 0 }]).catch((error) => error);
 * refused.code; // → 'NO_NODE'
 * refused.index; // → 0
 */
export class TransactionError extends EnsembleError {
  /** The zero-based index of the failed operation. */
  readonly index: number;

  constructor(code: OutcomeCode, path: string, index: number, detail: string | null = null, applied: Applied = 'no') {
    super(code, path, `member ${index} of the transaction${detail === null ? '' : `; ${detail}`}`, applied);
    this.name = 'TransactionError';
    this.index = index;
  }
}

/** Whether it changes a version that it also expects, so that it cannot be applied twice. */
export function changesOnce(ops: readonly TransactionOp[]): boolean {
  return ops.some((op) => op.type === 'setData' && (op.version ?? ANY_VERSION) >= 0);
}

const MEMBERS: Readonly<Record<TransactionOp['type'], readonly string[]>> = {
  create: ['type', 'path', 'data', 'mode', 'acl', 'ttlMs'],
  delete: ['type', 'path', 'version'],
  setData: ['type', 'path', 'data', 'version'],
  check: ['type', 'path', 'version'],
};

/** @throws EnsembleError BAD_ARGUMENTS for a path or TTL that no server would accept */
export function toMultiOp(op: TransactionOp, chroot: Chroot): MultiOp {
  // With a misspelled `version`, it would change any version.
  if (Object.hasOwn(MEMBERS, op.type)) checkOptionNames(`${op.type} in a transaction`, op, MEMBERS[op.type]);
  if (op.type === 'create') {
    const { path, data = null } = op;
    return makeCreate({ path, data, options: op, chroot, plainOp: OpCode.create2 });
  }
  checkPath(op.path);
  const path = chroot.toServer(op.path);
  const version = op.version ?? ANY_VERSION;
  switch (op.type) {
    case 'delete':
      return { type: OpCode.delete, path, version };
    case 'setData':
      return { type: OpCode.setData, path, data: toBytes(op.data), version };
    case 'check':
      return { type: OpCode.check, path, version };
    default: {
      const { type } = op as { readonly type: unknown };
      throw new EnsembleError('BAD_ARGUMENTS', path, `a transaction has no member of type "${type}"`);
    }
  }
}

/** @throws TransactionError if the server refused an operation: names the first that failed for its own reason */
export function toTransactionResults(
  ops: readonly TransactionOp[],
  results: readonly MultiResult[],
  chroot: Chroot,
): readonly TransactionResult[] {
  const done: TransactionResult[] = [];
  for (const [index, result] of results.entries()) {
    if (result.type !== 'error') {
      done.push(result.type === 'create' ? { ...result, path: chroot.toClient(result.path) } : result);
    } else if (result.error !== 0) {
      // Operations before the refused one have code 0: they were rolled back.
      const path = ops[index]?.path ?? '';
      throw new TransactionError(outcomeOf(result.error, path).code, path, index);
    }
  }
  return done;
}
