/** The file of the tables with its writer and its readers: on threads, or for a test's virtual clock in memory and on this thread. */

import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { type ControlLink, openControl } from '../kit/bus/control.ts';
import { makeControlPorts } from '../kit/bus/control-ports.ts';
import { moduleUrl } from '../kit/own-files.ts';
import { ownThread } from '../kit/own-handles.ts';
import { startThread } from '../kit/thread-entry.ts';
import { type ReaderReply, type ReaderTask, TableReader } from './reader.ts';
import { takeFolder } from './table-folders.ts';
import { TableWriter } from './writer.ts';

export const READERS_MAX = 8;
const READER_IDLE_MS = 10_000;

export interface TableFile {
  readonly path: string;
  /** False once the file is deleted, or the writer's thread has ended. */
  readonly isUsable: boolean;
  readonly call: ControlLink<TableWriter>['call'];
  read(query: ReaderTask['query']): Promise<ReaderReply>;
  /** It does not wait for a running statement, which nothing can interrupt. */
  close(file: 'keep' | 'delete'): Promise<void>;
}

/** @param root  see `takeFolder` */
export function openOnThreads(root: string | null): TableFile {
  const folder = takeFolder(root);
  const { file } = folder;
  const { port1, port2: port } = makeControlPorts();
  const thread = startThread(moduleUrl('./writer-thread.ts', import.meta.url), {
    name: 'tables',
    workerData: { file, port },
    transferList: [port],
    youngMiB: 16,
  });
  ownThread(thread);
  const writer = openControl<TableWriter>(port1);
  let isUp = true;
  writer.onDown(() => (isUp = false));
  // Its calls reject, and their callers report that.
  thread.on('error', () => writer.close());
  const readers = startReaders();
  return {
    path: file,
    get isUsable() {
      return isUp && existsSync(file);
    },
    call: writer.call,
    read: (query) => readers.run({ file, query }),
    async close(fate) {
      // Only the last connection removes SQLite's log, and only if it can write.
      const isIdle = readers.idleThreads === readers.threads.length;
      const destroying = readers.destroy().catch(() => {});
      if (isIdle) await destroying;
      await writer.call('close').catch(() => {}); // the next start recovers the file, or builds it again
      writer.close();
      await thread.terminate();
      try {
        if (fate === 'delete') folder.clear();
      } finally {
        folder.release();
      }
    },
  };
}

function startReaders() {
  // `import` would first scan its files for their exports, which more than doubles the time.
  const { Piscina }: typeof import('piscina') = createRequire(import.meta.url)('piscina');
  const pool = new Piscina<ReaderTask, ReaderReply>({
    filename: moduleUrl('./reader-thread.ts', import.meta.url).href,
    minThreads: 1,
    maxThreads: READERS_MAX,
    idleTimeout: READER_IDLE_MS,
    resourceLimits: { maxYoungGenerationSizeMb: 8 },
    recordTiming: false,
  });
  // If a thread ends between two tasks, the next one starts another.
  return pool.on('error', () => undefined);
}

export function openInMemory(): TableFile {
  const file = `file:/${randomUUID()}?vfs=memdb`;
  const [writer, reader] = [new TableWriter(file), new TableReader()];
  return {
    path: file,
    isUsable: true,
    call: async (method, ...parameters) => Reflect.apply(writer[method], writer, parameters),
    read: async (query) => reader.run({ file, query }),
    async close() {
      reader.close();
      writer.close();
    },
  };
}
