/** An app with its defaults: the event log in its data directory. Some seeds add a process that shares it, or more replicas. */

import { Prng } from '../../simulation/prng.ts';
import type { SiteKind } from '../contracts.ts';
import { BACKUPS } from '../operations/backups.ts';

export const LOG_SITE: SiteKind = {
  weight: 3,
  async prepare({ computer, mix, note }) {
    // The app draws its own settings from the same number.
    const chance = new Prng(mix.settings).fork();
    const host = computer('host');
    // A small disk has smaller segments, and other thresholds.
    host.disk.capacityBytes = chance.pick([2 ** 28, 2 ** 36]);
    const hasGuest = chance.chance(mix.kinds.includes('web-first') ? 0.5 : 0.15);
    // In a backup, replicas block until all have arrived, which simulated threads cannot.
    const mayReplicate = !mix.kinds.some((kind) => kind in BACKUPS);
    // Each replica loads the product anew, and stories with streams have to be cheap.
    const replicas = chance.chance(mix.streams ? 0.05 : 0.2) && mayReplicate ? 3 : 1;
    note(`the site has ${JSON.stringify({ capacityBytes: host.disk.capacityBytes, hasGuest, replicas })}`);
    return { computers: hasGuest ? [host, host] : [host], config: replicas === 1 ? {} : { ensemble: { replicas } } };
  },
};
