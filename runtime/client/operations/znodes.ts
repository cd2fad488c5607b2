/** The operations on a single znode: create, delete, exists, getData, setData, getChildren, setACL. */

import { type Acl, writeSetAclRequest } from '../../../core/ensemble/jute/acl.ts';
import { OpCode } from '../../../core/ensemble/jute/op-code.ts';
import {
  writeSetDataRequest,
  writeVersionedRequest,
  writeWatchableRequest,
} from '../../../core/ensemble/jute/request.ts';
import type { Stat } from '../../../core/ensemble/jute/stat.ts';
import { ANY_VERSION, type CallOptions, type VersionOptions, type ZnodeReadOptions } from '../requests/call-options.ts';
import { type CreateOptions, makeCreate, writeCreate } from '../requests/create-request.ts';
import { type Data, toBytes } from '../requests/data.ts';
import { checkPath } from '../requests/path.ts';
import {
  CHILDREN_REPLY,
  DATA_REPLY,
  EXISTS_REPLY,
  NO_REPLY,
  STAT_REPLY,
  type ZnodeChildren,
  type ZnodeData,
} from '../requests/replies.ts';
import { type Requester, writePath } from '../requests/requester.ts';
import type { ReplyShape, Settlement } from '../session/pending-request.ts';
import type { RequestSpec, Session } from '../session/session.ts';
import type { WatchKind } from '../watches/watches.ts';

interface CreateCall<Value> {
  readonly path: string;
  readonly data: Data;
  readonly options: CreateOptions & CallOptions;
  readonly plainOp: typeof OpCode.create | typeof OpCode.create2;
  readonly shape: ReplyShape<Value>;
}

export function create<Value>(requester: Requester, call: CreateCall<Value>): Promise<Value> {
  const { path, data, options, plainOp, shape } = call;
  return new Promise((resolve, reject) => {
    const body = makeCreate({
      path,
      data,
      options: requester.withAcl(path, options),
      chroot: requester.chroot,
      plainOp,
    });
    const spec = { op: body.type, writeBody: writeCreate, body, path, shape };
    requester.session.submit(spec, { resolve, reject }, options.signal);
  });
}

export function remove(requester: Requester, path: string, options: VersionOptions): Promise<void> {
  const body = { path: requester.chroot.toServer(path), version: options.version ?? ANY_VERSION };
  const spec = { op: OpCode.delete, writeBody: writeVersionedRequest, body, path, shape: NO_REPLY };
  return requester.request(spec, options);
}

export function setData(requester: Requester, path: string, data: Data, options: VersionOptions): Promise<Stat> {
  const version = options.version ?? ANY_VERSION;
  const body = { path: requester.chroot.toServer(path), data: toBytes(data), version };
  const spec = { op: OpCode.setData, writeBody: writeSetDataRequest, body, path, shape: STAT_REPLY };
  return requester.request(spec, options);
}

export function setAcl(
  requester: Requester,
  path: string,
  acl: readonly Acl[],
  options: VersionOptions,
): Promise<Stat> {
  const body = { path: requester.chroot.toServer(path), acl, version: options.version ?? ANY_VERSION };
  const spec = { op: OpCode.setACL, writeBody: writeSetAclRequest, body, path, shape: STAT_REPLY };
  return requester.request(spec, options);
}

export function exists(requester: Requester, path: string, options: ZnodeReadOptions): Promise<Stat | null> {
  // For a missing znode, the watch waits for its creation.
  const kindOf = (stat: Stat | null): WatchKind => (stat === null ? 'exist' : 'data');
  return read(requester, { op: OpCode.exists, path, shape: EXISTS_REPLY, kindOf, options });
}

export function getData(requester: Requester, path: string, options: ZnodeReadOptions): Promise<ZnodeData> {
  return read(requester, { op: OpCode.getData, path, shape: DATA_REPLY, kindOf: dataKind, options });
}

export function getChildren(requester: Requester, path: string, options: ZnodeReadOptions): Promise<ZnodeChildren> {
  return read(requester, { op: OpCode.getChildren2, path, shape: CHILDREN_REPLY, kindOf: childKind, options });
}

interface ReadCall<Value> {
  readonly op: number;
  readonly path: string;
  readonly shape: ReplyShape<Value>;
  /** The watch that the server has set; this depends on its answer. */
  readonly kindOf: (value: Value) => WatchKind;
  readonly options: ZnodeReadOptions;
}

function read<Value>(requester: Requester, { op, path, shape, kindOf, options }: ReadCall<Value>): Promise<Value> {
  return new Promise((resolve, reject) => {
    checkPath(path);
    const { watch, linearizable, signal } = options;
    const body = { path: requester.chroot.toServer(path), watch: watch !== undefined };
    const spec = { op, writeBody: writeWatchableRequest, body, path, shape };
    const { session } = requester;
    const watchAndResolve = (value: Value): void => {
      if (watch !== undefined) session.watches.add(kindOf(value), body.path, watch);
      resolve(value);
    };
    const settlement = { resolve: watch === undefined ? resolve : watchAndResolve, reject };
    if (linearizable === true) readSynced(session, { spec, serverPath: body.path, settlement, signal });
    else session.submit(spec, settlement, signal);
  });
}

function dataKind(): WatchKind {
  return 'data';
}

function childKind(): WatchKind {
  return 'child';
}

interface SyncedRead<Body, Value> {
  readonly spec: RequestSpec<Body, Value>;
  readonly serverPath: string;
  readonly settlement: Settlement<Value>;
  readonly signal: AbortSignal | undefined;
}

/**
 * A read that is at least as new as its call. It sends a sync and then the read, in one buffer on one connection. The
 * server answers the sync once it has caught up with the leader, which takes one round trip, and then the read. The
 * result is used only if the sync succeeded.
 *
 * Guarantee: the read shows every write that was acknowledged to any client before the call. Exception: an old leader
 * that has been replaced may still answer a sync until it notices that it has lost its quorum (at most `syncLimit`
 * ticks). Servers without a quorum refuse the read (NOT_READ_ONLY).
 */
function readSynced<Body, Value>(
  session: Session,
  { spec, serverPath, settlement, signal }: SyncedRead<Body, Value>,
): void {
  let hasFailed = false;
  const reject = (error: unknown): void => {
    if (hasFailed) return;
    hasFailed = true;
    settlement.reject(error);
  };
  const resolve = (value: Value): void => {
    if (!hasFailed) settlement.resolve(value);
  };
  const sync = { op: OpCode.sync, writeBody: writePath, body: serverPath, path: spec.path, shape: NO_REPLY };
  session.submit(sync, { resolve: () => undefined, reject }, signal);
  session.submit(spec, { resolve, reject }, signal);
}
