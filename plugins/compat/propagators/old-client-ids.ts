/** In earlier releases, the client id of a member of a Kafka group named no ensemble. Such a member counts as one of this app. */

export function processInOldId(clientId: string): string | undefined {
  return /^threadkeeper-([^@]+)$/.exec(clientId)?.[1];
}
