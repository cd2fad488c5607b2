/** The library's two queues. A photo's key is `user/photo`, so users take turns, and an edit makes its thumbnails again. */

import { defineJob } from 'threadkeeper/workflow';
import { z } from 'zod';
import { emptyTrash, resize } from './photos.ts';

const WIDTHS = [160, 640, 1920];

export const thumbnails = defineJob({
  name: 'thumbnails',
  input: z.object({ file: z.string() }),
  concurrency: 4,
  limits: { perTenant: { concurrent: 2 } },
  retry: { attempts: 3, delayMs: 200 },
  keepMs: { done: 86_400_000 },
  async run({ data }, { signal, write }) {
    const files = [];
    for (const width of WIDTHS) {
      files.push(await resize(data.file, width, signal));
      write({ percent: Math.round((100 * files.length) / WIDTHS.length) });
    }
    return { files };
  },
  onFailure: (error, { data }) => console.log(`no thumbnails for ${data.file}: ${error.message}`),
});

export const cleanup = defineJob({ name: 'cleanup', schedule: process.env.CLEANUP ?? '0 3 * * *', run: emptyTrash });

export const handlers = [thumbnails, cleanup];
