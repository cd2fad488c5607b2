/** Has one effect for each event: it emits the event to the topic `made`, or counts it in a znode of its key. */

import { defineHandler, fields, oneOf } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'effect',
  options: fields({ effect: oneOf(['event', 'znode']) }),
  create: ({ effect }) => ({
    handle: ({ partitionkey = 'none', data }) =>
      effect === 'event'
        ? { events: [{ topic: 'made', event: { type: 'made', partitionkey, data } }] }
        : { znodes: [{ type: 'combine', path: `/counts/${partitionkey}`, fields: { n: { by: 'sum', value: 1 } } }] },
  }),
});
