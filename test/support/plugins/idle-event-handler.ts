/** As idle-handler.ts, but it takes events one by one, as most handlers do. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({ name: 'idle-event', create: () => ({ handle: () => undefined }) });
