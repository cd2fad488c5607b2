/** The heavy job. It computes on a worker thread, because a process with a blocked main thread looks dead to the others. */

import { pbkdf2Sync } from 'node:crypto';
import { defineJob } from 'threadkeeper/workflow';
import { name } from './config.mjs';

export const encode = defineJob({
  name: 'encode',
  file: import.meta.url,
  threads: 1,
  concurrency: 1,
  timeoutMs: 3_600_000,
  // Each new process loads the ended jobs too, so keep them no longer than you need.
  keepMs: 86_400_000,
  async run({ data: { video, height } }, { signal }) {
    const source = await download(video, signal);
    // This stands in for your encoder.
    const checksum = pbkdf2Sync(source, 'frames', height * 10, 4, 'sha256').toString('hex');
    return { file: `${video}-${height}p-${checksum}.mp4`, encodedOn: name };
  },
});

/** Without `UPLOADS_URL`, a video's name stands in for its bytes. */
async function download(video, signal) {
  const { UPLOADS_URL } = process.env;
  if (!UPLOADS_URL) return Buffer.from(video);
  const response = await fetch(`${UPLOADS_URL}/${video}`, { signal, headers: { 'user-agent': name } });
  if (!response.ok) throw new Error(`cannot download ${video}: status ${response.status}`);
  return Buffer.from(await response.arrayBuffer());
}
