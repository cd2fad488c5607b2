/** A handler that reads the record of each delivery, and emits a plain record with the same parts. */

import { defineHandler, fields, plainRecord, text } from 'threadkeeper/plugin';

export default defineHandler({
  name: 'record-copier',
  options: fields({ topic: text() }),
  create: ({ topic }) => ({
    handle: (_event, { record }) => ({ events: [{ topic, event: plainRecord(record) }] }),
  }),
});
