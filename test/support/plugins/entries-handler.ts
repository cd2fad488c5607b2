/** Returns its event's data as its result, and replies with the names and labels that it has found. `append` adds an entry after the last. */

import { defineHandler } from '../../../core/hooks/index.ts';

export default defineHandler({
  name: 'entries-handler',
  entries: true,
  labels: true,
  create: () => ({
    async handle({ type, data }, { entries, labels }) {
      if (type === 'copy') return { entries: { copy: await entries.get(String(data)) } };
      if (type === 'append') {
        const [last] = await entries.list<number>({ prefix: 'n/', reverse: true, limit: 1 });
        const next = (last?.value ?? 0) + 1;
        return { entries: { [`n/${String(next).padStart(5, '0')}`]: next } };
      }
      return { ...(data as object), reply: { names: (await entries.list()).map(({ name }) => name), labels } };
    },
  }),
});
