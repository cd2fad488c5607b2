/**
 * What a restart keeps of a group of Kafka clients: its generation, members and assignments, as JSON. Members of this process, requests
 * that wait and deadlines are not kept: every member gets a whole session timeout to come back. A group without members keeps its type.
 */

import { propertiesOf } from '../../../kit/properties.ts';
import { EventZnodeError, parseJsonZnode } from '../../topics/json-znode.ts';
import type { AssignorName } from './assignors.ts';
import type { TopicPartition } from './topic-partition.ts';

interface Client {
  readonly version: number;
  readonly clientId: string;
  readonly clientHost: string;
}

interface SavedMember extends Client {
  readonly id: string;
  readonly instanceId: string | null;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
}

export interface SavedClassicGroup {
  readonly type: 'classic';
  readonly generation: number;
  readonly protocolType: string;
  readonly protocol: string;
  readonly leader: string;
  /** False if it was rebalancing. The rebalance then restarts. */
  readonly isStable: boolean;
  /** Bytes are in base64. */
  readonly members: readonly (SavedMember & {
    readonly protocols: readonly (readonly [name: string, metadata: string])[];
    readonly assignment: string;
  })[];
}

export interface SavedModernGroup {
  readonly type: 'consumer';
  readonly generation: number;
  readonly protocolType: string;
  readonly members: readonly (SavedMember & {
    readonly kind: 'consumer' | 'classic';
    readonly epoch: number;
    readonly previousEpoch: number;
    readonly rackId: string | null;
    readonly topics: readonly string[];
    readonly pattern: string | null;
    readonly assignor: AssignorName | null;
    readonly protocol: string;
    readonly assigned: readonly TopicPartition[];
    readonly revoking: readonly TopicPartition[];
  })[];
}

export type SavedGroup = SavedClassicGroup | SavedModernGroup;

const MEMBER = { id: 'string', clientId: 'string', sessionTimeoutMs: 'number', rebalanceTimeoutMs: 'number' };
const MEMBER_SHAPES = {
  classic: { ...MEMBER, protocols: 'array', assignment: 'string' },
  consumer: { ...MEMBER, epoch: 'number', topics: 'array', assigned: 'array', revoking: 'array' },
};

/** @throws EventZnodeError */
export function parseSavedGroup(path: string, data: Uint8Array): SavedGroup {
  const fields = parseJsonZnode(path, data);
  const { type, members } = fields;
  const isGroup =
    (type === 'classic' || type === 'consumer') &&
    hasShape(fields, { generation: 'number', protocolType: 'string' }) &&
    Array.isArray(members) &&
    members.every((member) => hasShape(propertiesOf(member), MEMBER_SHAPES[type]));
  if (!isGroup) throw new EventZnodeError(path, 'it does not describe the members of a group');
  return fields as unknown as SavedGroup;
}

function hasShape(value: Readonly<Record<string, unknown>>, shape: Readonly<Record<string, string>>): boolean {
  return Object.entries(shape).every(
    ([key, type]) => (Array.isArray(value[key]) ? 'array' : typeof value[key]) === type,
  );
}

export function savedMember(member: Omit<SavedMember, keyof Client> & { readonly caller: Client }): SavedMember {
  const { id, instanceId, sessionTimeoutMs, rebalanceTimeoutMs } = member;
  const { version, clientId, clientHost } = member.caller;
  return { id, instanceId, sessionTimeoutMs, rebalanceTimeoutMs, version, clientId, clientHost };
}
