/**
 * Builds create requests. The op determines the kind of znode, and the flag only whether it is ephemeral and
 * sequential: containers and TTL znodes have their own ops.
 */

import { type Acl, OPEN_ACL } from '../../../core/ensemble/jute/acl.ts';
import type { MultiOp } from '../../../core/ensemble/jute/multi.ts';
import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import {
  CreateFlag,
  type CreateRequest,
  writeCreateRequest,
  writeCreateTtlRequest,
} from '../../../core/ensemble/jute/request.ts';
import { EnsembleError } from '../../../core/kit/errors.ts';
import type { JuteWriter } from '../../../core/kit/jute-writer.ts';
import { type Data, toBytes } from './data.ts';
import { type Chroot, checkPath } from './path.ts';

/**
 * The kind of znode to create.
 * - `ephemeral…`: deleted when the session ends.
 * - `…Sequential`: gets a ten-digit number appended to its name.
 * - `container`: deleted some time after its last child.
 * - `…WithTtl`: deleted once it has no children and has been unchanged for its TTL. The servers must have TTLs enabled.
 */
export type CreateMode = keyof typeof CreateFlag;

/** Options for creating a znode. */
export interface CreateOptions {
  /** Default `persistent`. */
  readonly mode?: CreateMode | undefined;
  /** Default: open to everyone. */
  readonly acl?: readonly Acl[] | undefined;
  /**
   * The time to live in milliseconds, from 1 to 2^40 - 1. Required for the `…WithTtl` modes, and not allowed for
   * others.
   */
  readonly ttlMs?: number | undefined;
}

interface CreateParts {
  readonly path: string;
  readonly data: Data;
  readonly options: CreateOptions;
  readonly chroot: Chroot;
  /** The op for everything but containers and TTL znodes, which have their own. */
  readonly plainOp: typeof OpCode.create | typeof OpCode.create2;
}

type TtlCreate = Extract<MultiOp, { readonly type: typeof OpCode.createTTL }>;
type PlainCreate = Exclude<Extract<MultiOp, CreateRequest>, TtlCreate>;

const TTL_MS_MAX = 2 ** 40 - 1;
/** Set in the flags of the sequential modes, and in no other. */
const SEQUENTIAL_BIT = 2;

/** @throws EnsembleError BAD_ARGUMENTS for a path, mode or TTL that no server would accept */
export function makeCreate({ path, data, options, chroot, plainOp }: CreateParts): PlainCreate | TtlCreate {
  const { mode = 'persistent', acl = OPEN_ACL, ttlMs } = options;
  // Otherwise a mistyped `ephemeral` would create a znode that stays.
  if (!Object.hasOwn(CreateFlag, mode)) throw new EnsembleError('BAD_ARGUMENTS', path, `unknown mode "${mode}"`);
  const flags = CreateFlag[mode];
  // The server adds the number to the name, so a sequential path may end in a slash.
  const isSequential = (flags & SEQUENTIAL_BIT) !== 0;
  checkPath(isSequential ? `${path}1` : path);
  const serverPath = isSequential ? chroot.toServerPrefix(path) : chroot.toServer(path);
  const body = { path: serverPath, data: toBytes(data), acl, flags };
  if (mode === 'persistentWithTtl' || mode === 'persistentSequentialWithTtl') {
    return { type: OpCode.createTTL, ...body, ttl: checkTtl(ttlMs, path) };
  }
  if (ttlMs !== undefined) throw new EnsembleError('BAD_ARGUMENTS', path, `mode ${mode} has no time to live`);
  return { type: mode === 'container' ? OpCode.createContainer : plainOp, ...body };
}

export function writeCreate(writer: JuteWriter, body: PlainCreate | TtlCreate): void {
  if (body.type === OpCode.createTTL) writeCreateTtlRequest(writer, body);
  else writeCreateRequest(writer, body);
}

function checkTtl(ttlMs: number | undefined, path: string): number {
  if (ttlMs !== undefined && Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw new EnsembleError('BAD_ARGUMENTS', path, `ttlMs must be 1 … ${TTL_MS_MAX}, not ${ttlMs}`);
}
