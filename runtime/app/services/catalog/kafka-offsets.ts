/** Deletes a group's offsets in one topic on Kafka. The client's own error does not name the cause. */

import type { Admin } from '@platformatic/kafka';
import { messageOf } from '../../../../core/kit/errors.ts';

export async function deleteOffsets(
  admin: Admin,
  groupId: string,
  topic: { name: string; partitionIndexes: number[] },
) {
  if (!(await admin.listGroups()).has(groupId)) return;
  try {
    await admin.deleteConsumerGroupOffsets({ groupId, topics: [topic] });
  } catch (error) {
    const code = (await (await import('../../../events/moves.ts')).loadKafkaClient()).kafkaCode(error);
    if (code === 'GROUP_ID_NOT_FOUND') return;
    const hasMembers = code === 'GROUP_SUBSCRIBED_TO_TOPIC' || code === 'NON_EMPTY_GROUP';
    const cause = hasMembers
      ? 'it still has members. Stop them, or wait until the sessions of killed ones end, and try again'
      : (code ?? messageOf(error));
    throw new Error(`Kafka does not delete the offsets of group ${groupId}: ${cause}`, { cause: error });
  }
}
