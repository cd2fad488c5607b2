/** A thread of the pool that runs statements. Piscina calls the default export for each. */

import { type ReaderReply, type ReaderTask, TableReader } from './reader.ts';

const reader = new TableReader();

export default function run(task: ReaderTask): ReaderReply {
  return reader.run(task);
}
