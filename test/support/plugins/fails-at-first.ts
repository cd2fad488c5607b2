/** A handler that fails every event that was not redriven. */

import { defineHandler, NonRetryableError } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'fails-at-first',
  create: () => ({
    handle(event) {
      if (event.redrives === undefined) throw new NonRetryableError('not yet');
      return undefined;
    },
  }),
});
