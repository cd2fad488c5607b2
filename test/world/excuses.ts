/** What may make a start, a stop or a command fail. Any other failure of one fails the seed. */

import { overlap, type Span } from './auditor/history.ts';
import type { Auditor } from './contracts.ts';

/** The faults in which a living process may not reach its disk, its replica or its servers. */
const OUTAGES = ['full-disk', 'replica-crash', 'freeze', 'broker-outage', 'ensemble-outage', 'lossy-network'];
/** After an outage, a session or a transaction may still have to expire. */
const AFTERMATH_MS = 45_000;

export function meetsOutage({ history }: Auditor, { began, ended }: Span): boolean {
  const span = { began: began - AFTERMATH_MS, ended };
  return history.troubles.some((trouble) => OUTAGES.includes(trouble.kind ?? '') && overlap(trouble, span));
}
