/** A job that only computes: about 50 ms of hashing. */

import { pbkdf2Sync } from 'node:crypto';
import { defineJob } from 'threadkeeper/workflow';

export const hash = defineJob({
  name: 'hash',
  file: import.meta.url,
  run: (_, { key }) => pbkdf2Sync(key, 'salt', 150_000, 32, 'sha256').toString('hex'),
});
