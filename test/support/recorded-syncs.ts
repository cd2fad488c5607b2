/** Preload it with `--import`: every thread then records its syncs in the file that `SYNC_RECORD` names. */

import { recordSyncs } from './sync-record.ts';

await recordSyncs(process.env.SYNC_RECORD ?? '');
