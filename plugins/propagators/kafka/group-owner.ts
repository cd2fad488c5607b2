/**
 * Tells whether a pipeline's group belongs to another program. As a member, we could take that program's partitions, and would overwrite
 * its offsets. A reader waits until that program has left, and continues after it. A definition that merges joins only a group that is
 * new, or known to be ours (E675).
 */

import type { listGroupsV5 } from '@platformatic/kafka';
import type { BrokerGroups } from 'threadkeeper/plugin';
import type { KafkaCluster } from './cluster.ts';
import { hasForeignOffsets } from './group-requests.ts';
import { parseClientId } from './other-apps.ts';
import { ownGroupPath } from './own-group.ts';

interface GroupMembers {
  readonly members: readonly { readonly clientId: string }[];
  /** What shows that a member is of another program. Null if none is. */
  readonly otherProgram: string | null;
}

export async function lookAtMembers(cluster: KafkaCluster, groupId: string): Promise<GroupMembers> {
  const { state, members } = await cluster.describeGroup(groupId);
  const foreign = members.find(({ clientId }) => parseClientId(clientId).process === undefined);
  if (foreign !== undefined) return { members, otherProgram: `${foreign.clientId} at ${foreign.clientHost}` };
  const isHidden = state === 'Dead' && (await hasHiddenMembers(cluster, groupId));
  return { members, otherProgram: isHidden ? 'with a newer group protocol' : null };
}

/** Kafka describes a group with a newer protocol than the classic one as if it did not exist, but it lists it. */
async function hasHiddenMembers(cluster: KafkaCluster, groupId: string): Promise<boolean> {
  const request: listGroupsV5.ListGroupsRequest = [[], []];
  const node = await cluster.groupCoordinatorOf(groupId);
  const { groups } = await cluster.call<typeof request, listGroupsV5.ListGroupsResponse>('ListGroups', node, request);
  const state = groups.find((one) => one.groupId === groupId)?.groupState ?? 'Dead';
  // Another of our processes may have begun the group since the first look.
  return !['Dead', 'Empty'].includes(state) && (await cluster.describeGroup(groupId)).state === 'Dead';
}

/** @throws Error while another program has members in the group */
export async function checkNoOtherProgram(cluster: KafkaCluster, groupId: string): Promise<void> {
  const { otherProgram } = await lookAtMembers(cluster, groupId);
  if (otherProgram !== null)
    throw new Error(`another program uses that group (${otherProgram}). Stop it, or give one of the two another name`);
}

/**
 * Notes that the group is ours, unless it has offsets of another program. A reset with Kafka's tools looks like those, so the note counts
 * from then on.
 * @param group  without the prefix
 * @returns false if it is another program's
 */
export async function claimGroup(cluster: KafkaCluster, { znodes }: BrokerGroups, group: string): Promise<boolean> {
  const groupId = cluster.prefix + group;
  const path = ownGroupPath(group, { cluster: cluster.clusterId, groupId });
  if ((await znodes.read(path)) !== null) return true;
  const coordinator = await cluster.groupCoordinatorOf(groupId);
  if (await hasForeignOffsets(cluster.call, { groupId, coordinator })) return false;
  await znodes.ensure(path);
  return true;
}
