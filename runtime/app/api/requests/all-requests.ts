/** All requests that a running `threadkeeper start` answers. Loaded with the first request. */

import { type AdminRequestGroup, AdminRequests } from '../../../kit/admin/admin-requests.ts';
import type { Runtime } from '../../assembly/runtime.ts';
import { BACKUP_REQUESTS } from './backup-requests.ts';
import { CONFIG_REQUESTS } from './config-requests.ts';
import { EVENT_REQUESTS } from './event-requests.ts';
import { KEY_REQUESTS } from './key-requests.ts';
import { LETTER_REQUESTS } from './letter-requests.ts';
import { LOSS_REQUESTS } from './loss-requests.ts';
import { type BATCH_REQUESTS, OPERATION_REQUESTS } from './operation-requests.ts';
import { PIPELINE_REQUESTS } from './pipeline-requests.ts';
import { PROCESS_REQUESTS, REPLICA_REQUESTS } from './process-requests.ts';
import { QUERY_REQUESTS } from './query-requests.ts';
import { REMOTE_REQUESTS } from './remote-requests.ts';
import { RUN_CALL_REQUESTS } from './run-calls.ts';
import { RUN_REQUESTS } from './run-requests.ts';
import { RUN_SEARCH_REQUESTS } from './run-search.ts';
import { RUN_WAKE_REQUESTS } from './run-wake.ts';
import { SESSION_REQUESTS } from './session-requests.ts';
import { TABLE_REQUESTS } from './table-requests.ts';
import { withOtherPools } from './whole-app.ts';
import { ZNODE_CHANGE_REQUESTS } from './znode-changes.ts';
import { ZNODE_REQUESTS } from './znode-requests.ts';

export { REPLICA_REQUESTS };

/** The requests that commands send, beside the operations. */
export type CommandRequests = typeof REPLICA_REQUESTS &
  typeof EVENT_REQUESTS &
  typeof PIPELINE_REQUESTS &
  typeof LETTER_REQUESTS &
  typeof KEY_REQUESTS &
  typeof QUERY_REQUESTS &
  typeof TABLE_REQUESTS &
  typeof RUN_REQUESTS &
  typeof RUN_SEARCH_REQUESTS &
  typeof RUN_CALL_REQUESTS &
  typeof RUN_WAKE_REQUESTS &
  typeof CONFIG_REQUESTS &
  typeof BACKUP_REQUESTS &
  typeof LOSS_REQUESTS &
  typeof BATCH_REQUESTS;

export const COMMON_REQUESTS: readonly AdminRequestGroup<Runtime>[] = [
  REPLICA_REQUESTS,
  PROCESS_REQUESTS,
  ZNODE_REQUESTS,
  ZNODE_CHANGE_REQUESTS,
  EVENT_REQUESTS,
  PIPELINE_REQUESTS,
  LETTER_REQUESTS,
  KEY_REQUESTS,
  QUERY_REQUESTS,
  TABLE_REQUESTS,
  RUN_REQUESTS,
  RUN_SEARCH_REQUESTS,
  RUN_CALL_REQUESTS,
  RUN_WAKE_REQUESTS,
  CONFIG_REQUESTS,
  BACKUP_REQUESTS,
  LOSS_REQUESTS,
  OPERATION_REQUESTS,
  REMOTE_REQUESTS,
  SESSION_REQUESTS,
];

/** @param more  requests that only the caller's port has */
export function adminRequests(...more: readonly AdminRequestGroup<Runtime>[]): AdminRequests<Runtime> {
  return new AdminRequests([...COMMON_REQUESTS, ...more].map(forWholeApp));
}

function forWholeApp(group: AdminRequestGroup<Runtime>): AdminRequestGroup<Runtime> {
  const entries = Object.entries(group).map(([route, handler]) => {
    const answer: typeof handler.answer = (params, context) => {
      const { workers } = context.host;
      return (workers ? withOtherPools(workers, route, handler) : handler.answer)(params, context);
    };
    return [route, { ...handler, answer }];
  });
  return Object.fromEntries(entries);
}
