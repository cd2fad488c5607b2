/** The thresholds. They are in a znode, so you can change them while the program runs. */

import { defineZnode, fields, number } from 'threadkeeper/plugin';

export const limits = defineZnode('/devices/limits', fields({ offlineMs: number({ min: 1 }), warmCelsius: number() }), {
  default: { offlineMs: 5000, warmCelsius: 8 },
});
