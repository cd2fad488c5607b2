/** Asks the replicas for their status, without waiting for one that hangs. */

import type { PeerId } from '../../../../core/kit/ids.ts';
import type { ReplicaStatus, Supervisor } from '../../../ensemble/replicas.ts';
import { settlesWithin } from '../../../kit/race-abort.ts';

interface Inspection {
  readonly replicas: readonly ReplicaStatus[];
  /** Those that should be serving, and have not responded in time. */
  readonly silent: readonly PeerId[];
}

/** @param supervisor  undefined with an external ensemble */
export async function inspectReplicas(supervisor: Supervisor | undefined, withinMs: number): Promise<Inspection> {
  if (supervisor === undefined) return { replicas: [], silent: [] };
  const { hanging, replicas } = supervisor;
  const silent: PeerId[] = [];
  const asked = replicas.map(async ({ id, isAlive, role }) => {
    if (!isAlive || hanging.includes(id)) return [];
    const response = supervisor.control(id).then((control) => control.call('inspect'));
    // The second wait reads a response that has come while this thread was blocked.
    const responds = (await settlesWithin(response, withinMs / 2)) || (await settlesWithin(response, withinMs / 2));
    if (responds) return await response.catch(() => []); // its thread has ended
    if (role.active) silent.push(id);
    return [];
  });
  return { replicas: (await Promise.all(asked)).flat(), silent };
}
