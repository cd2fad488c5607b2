/** A handler that returns at once, in a file, so that it runs on a pool thread. */

import { defineHandler } from 'threadkeeper/plugin';

export default defineHandler({ name: 'instant', create: () => ({ handle: () => {} }) });
