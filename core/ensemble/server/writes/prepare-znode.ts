/**
 * Prepares the writes of single znodes: creates, delete, setData, setACL, the check of a multi, and the leader's own
 * removal of containers and TTL znodes. Each function makes its checks in ZooKeeper's order, and records what the txn
 * will change.
 */

import { NO_SESSION, type SessionId } from '../../../kit/ids.ts';
import { validatePath } from '../../../kit/path.ts';
import { type Acl, Permission, type SetAclRequest } from '../../jute/acl.ts';
import { OpCode } from '../../jute/op-code.ts';
import {
  CreateFlag,
  type CreateRequest,
  isCreateMode,
  type SetDataRequest,
  type VersionedRequest,
} from '../../jute/request.ts';
import type {
  CheckTxn,
  CreateContainerTxn,
  CreateTtlTxn,
  CreateTxn,
  DeleteTxn,
  SetAclTxn,
  SetDataTxn,
} from '../../jute/txn.ts';
import { type OwnerKind, TTL_MAX_MS } from '../../tree/ephemeral-owner.ts';
import { fixUpAcl } from '../access/authorize.ts';
import type { OutstandingChanges, ZnodeRecord } from './outstanding-changes.ts';
import { RequestRefused } from './refusal.ts';
import {
  nextVersion,
  type Preparation,
  requireAllowed,
  requireSyntax,
  requireVersion,
  requireZnode,
  splitPath,
  type WriteRules,
} from './write-rules.ts';

const SEQUENCE_DIGITS = 10;

export type AnyCreateRequest =
  | (CreateRequest & { readonly type: typeof OpCode.create | typeof OpCode.create2 | typeof OpCode.createContainer })
  | (CreateRequest & { readonly type: typeof OpCode.createTTL; readonly ttl: number });

/**
 * Prepares create, create2, createContainer and createTTL. The op decides the kind of znode, the flag only whether it
 * is ephemeral and sequential: with create, the container flag makes an ordinary znode, and a TTL flag is an error for
 * all ops but createTTL. @throws RequestRefused
 */
export function prepareCreate(
  request: AnyCreateRequest,
  { requester, records, rules }: Preparation,
): CreateTxn | CreateContainerTxn | CreateTtlTxn {
  const { flags, data } = request;
  const { session, identities } = requester;
  if (!isCreateMode(flags)) throw new RequestRefused('BAD_ARGUMENTS');
  requireTimeToLive(request, rules);
  const { path: requested, parentPath } = splitPath(request.path);
  const acl = fixUpAcl(request.acl, identities, rules.aclSchemes);
  const parent = requireZnode(records, parentPath);
  requireAllowed(parent.acl, Permission.create, rules, identities);
  const path = isSequential(flags) ? requested + sequenceSuffix(parent.cversion) : requested;
  if (validatePath(path) !== null) throw new RequestRefused('BAD_ARGUMENTS');
  if (records.get(path) !== null) throw new RequestRefused('NODE_EXISTS');
  if (parent.kind === 'ephemeral') throw new RequestRefused('NO_CHILDREN_FOR_EPHEMERALS');
  const dataLength = data === null ? 0 : data.length;
  rules.quotas.check(path, { count: 1, bytes: dataLength });

  const kind = kindOf(request);
  // The tree ignores this beyond 2^31 - 1.
  const parentCVersion = nextVersion(parent.cversion);
  records.set(parentPath, withNewChild(parent));
  records.set(path, newRecord({ kind, acl, dataLength, session }));
  switch (request.type) {
    case OpCode.createContainer:
      return { type: request.type, path, data, acl, parentCVersion };
    case OpCode.createTTL:
      return { type: request.type, path, data, acl, parentCVersion, ttl: request.ttl };
    default:
      return { type: request.type, path, data, acl, ephemeral: kind === 'ephemeral', parentCVersion };
  }
}

// ZooKeeper would log a createTTL without a TTL flag, and fail when applying it.
function requireTimeToLive(request: AnyCreateRequest, { settings }: WriteRules): void {
  const isAsked = request.flags >= CreateFlag.persistentWithTtl;
  if (isAsked && !settings.extendedTypes) throw new RequestRefused('UNIMPLEMENTED');
  if (request.type !== OpCode.createTTL) {
    if (isAsked) throw new RequestRefused('BAD_ARGUMENTS');
    return;
  }
  if (!isAsked || request.ttl < 1 || request.ttl > TTL_MAX_MS) throw new RequestRefused('BAD_ARGUMENTS');
}

function kindOf({ type, flags }: AnyCreateRequest): OwnerKind {
  if (type === OpCode.createContainer) return 'container';
  if (type === OpCode.createTTL) return 'ttl';
  return flags === CreateFlag.ephemeral || flags === CreateFlag.ephemeralSequential ? 'ephemeral' : 'persistent';
}

interface NewZnode {
  readonly kind: OwnerKind;
  readonly acl: readonly Acl[];
  readonly dataLength: number;
  readonly session: SessionId;
}

function newRecord({ kind, acl, dataLength, session }: NewZnode): ZnodeRecord {
  const owner = kind === 'ephemeral' ? session : NO_SESSION;
  return { exists: true, version: 0, cversion: 0, aversion: 0, childCount: 0, dataLength, kind, owner, acl };
}

function withNewChild(parent: ZnodeRecord): ZnodeRecord {
  return { ...parent, cversion: nextVersion(parent.cversion), childCount: parent.childCount + 1 };
}

function isSequential(flags: number): boolean {
  return (
    flags === CreateFlag.persistentSequential ||
    flags === CreateFlag.ephemeralSequential ||
    flags === CreateFlag.persistentSequentialWithTtl
  );
}

// Like Java's %010d, where a sign counts as a digit.
function sequenceSuffix(cversion: number): string {
  return cversion < 0
    ? `-${String(-cversion).padStart(SEQUENCE_DIGITS - 1, '0')}`
    : String(cversion).padStart(SEQUENCE_DIGITS, '0');
}

const UNDELETABLE = new Set(['/', '/zookeeper', '/zookeeper/quota', '/zookeeper/config']);

export function prepareDelete(request: VersionedRequest, { requester, records, rules }: Preparation): DeleteTxn {
  const { path, parentPath } = splitPath(request.path);
  if (UNDELETABLE.has(path)) throw new RequestRefused('BAD_ARGUMENTS');
  const parent = requireZnode(records, parentPath);
  requireAllowed(parent.acl, Permission.delete, rules, requester.identities);
  const record = requireZnode(records, path);
  requireVersion(request.version, record.version);
  if (record.childCount > 0) throw new RequestRefused('NOT_EMPTY');

  records.set(path, { ...record, exists: false });
  records.set(parentPath, { ...parent, childCount: parent.childCount - 1 });
  return { type: OpCode.delete, path };
}

/**
 * Removes an unused container or TTL znode, unless an outstanding proposal changes it: it may be in use again, or be
 * another znode with this name.
 * @returns null if the znode stays until the next search
 */
export function prepareDeleteContainer(path: string, changes: OutstandingChanges): DeleteTxn | null {
  const { parentPath } = splitPath(path);
  const record = changes.get(path);
  const parent = changes.get(parentPath);
  if (record === null || parent === null || changes.isOutstanding(path)) return null;

  changes.set(path, { ...record, exists: false });
  changes.set(parentPath, { ...parent, childCount: parent.childCount - 1 });
  return { type: OpCode.deleteContainer, path };
}

export function prepareSetData(request: SetDataRequest, { requester, records, rules }: Preparation): SetDataTxn {
  const path = requireSyntax(request.path);
  const record = requireZnode(records, path);
  requireAllowed(record.acl, Permission.write, rules, requester.identities);
  const { data } = request;
  const dataLength = data === null ? 0 : data.length;
  rules.quotas.check(path, { count: 0, bytes: dataLength - record.dataLength });
  requireVersion(request.version, record.version);

  const version = nextVersion(record.version);
  records.set(path, { ...record, version, dataLength });
  return { type: OpCode.setData, path, data, version };
}

export function prepareSetAcl(request: SetAclRequest, { requester, records, rules }: Preparation): SetAclTxn {
  const path = requireSyntax(request.path);
  const acl = fixUpAcl(request.acl, requester.identities, rules.aclSchemes);
  const record = requireZnode(records, path);
  requireAllowed(record.acl, Permission.admin, rules, requester.identities);
  requireVersion(request.version, record.aversion);

  const aversion = nextVersion(record.aversion);
  records.set(path, { ...record, aversion, acl });
  return { type: OpCode.setACL, path, acl, version: aversion };
}

export function prepareCheck(request: VersionedRequest, { requester, records, rules }: Preparation): CheckTxn {
  const path = requireSyntax(request.path);
  const record = requireZnode(records, path);
  requireAllowed(record.acl, Permission.read, rules, requester.identities);
  requireVersion(request.version, record.version);
  return { type: OpCode.check, path, version: nextVersion(record.version) };
}
