/** Every API of Kafka's protocol that we speak, as a server or as a client, by its name: what the files of messages/ export. */
import * as admin from './messages/admin.ts';
import * as cluster from './messages/cluster.ts';
import * as connection from './messages/connection.ts';
import * as groups from './messages/groups.ts';
import * as offsets from './messages/offsets.ts';
import * as partitions from './messages/partitions.ts';
import * as transactions from './messages/transactions.ts';

const { fetchRecords, ...ofPartitions } = partitions;

export const apis = {
  ...admin,
  ...cluster,
  ...connection,
  ...groups,
  ...offsets,
  ...ofPartitions,
  fetch: fetchRecords,
  ...transactions,
};

export type ApiName = keyof typeof apis;

const NAMES = new Map(Object.entries(apis).map(([name, { key }]) => [key, name as ApiName]));

/** Returns null if we have no API with this key. */
export function apiNameOf(key: number): ApiName | null {
  return NAMES.get(key) ?? null;
}
