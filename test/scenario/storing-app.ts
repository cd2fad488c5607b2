/** The handlers of storing-places.ts in an app on its own thread, which loads this file too. */

import { defineApp } from '../../runtime/app/index.ts';
import { flow, job, keyed, stream } from './storing-places.ts';

export const app = defineApp({
  ownThread: import.meta.url,
  handlers: [keyed, job, flow, stream],
  config: { ensemble: { dataDir: process.env.STORING_DIR, replicas: 1, clientPort: null }, topics: { out: {} } },
  env: {},
  signals: false,
  log() {},
});
