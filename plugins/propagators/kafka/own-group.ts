/** The znode which says that a group in Kafka belongs to a definition that merges. Its member writes it, and so does `events move`. */

export function ownGroupPath(pipeline: string, { cluster, groupId }: Record<'cluster' | 'groupId', string>): string {
  return `/threadkeeper/pipelines/${pipeline}/own-groups/${cluster}:${groupId}`;
}
