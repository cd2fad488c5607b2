/** Reads a typed flag in every way that a handler can, and has subscribers that throw on a value that is not JSON. */

import { combineLatest, map } from 'rxjs';
import { defineHandler, defineZnode, fields, number } from 'threadkeeper/plugin';

export const sale = defineZnode('/flags/sale', fields({ percent: number({ min: 0, max: 100 }) }), {
  default: { percent: 0 },
});

export default defineHandler({
  name: 'flags',
  tasks: true,
  create(_, { get, watch }) {
    const seen: Record<string, unknown> = {};
    const parse = ({ data }: { readonly data: Buffer | null }): unknown => JSON.parse(data?.toString() ?? 'null');
    watch(sale).subscribe((value) => (seen.typed = value));
    watch(sale.path).subscribe((znode) => (seen.throwing = parse(znode)));
    watch(sale.path).subscribe(async (znode) => (seen.rejecting = parse(znode)));
    watch(sale.path)
      .pipe(map(parse))
      .subscribe((value) => (seen.piped = value));
    combineLatest([watch(sale.path), watch('/other')]).subscribe(([znode]) => (seen.combined = parse(znode)));
    return {
      async handle({ type }, { replyLater }) {
        if (type === 'task') return { tasks: { read: { data: replyLater() } } };
        return { reply: type === 'get' ? await get(sale) : seen };
      },
      runTask: async (_task, context) => [await context.get(sale), await context.get(sale.path)],
      onTask: ({ data, result }) => ({ replies: [{ to: String(data), reply: result }] }),
    };
  },
});
