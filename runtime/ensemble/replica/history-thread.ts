/**
 * The thread that answers questions about past states from a replica's files, one after another. A question may take
 * seconds, which the replica does not notice. An expected error becomes the answer; an unexpected one ends the thread,
 * and history-service.ts reports it.
 *
 * A diff is sent in pages of `PAGE_ROWS` rows or `PAGE_BYTES` of paths. The rows of the last diff are kept for its next
 * pages.
 */

import { parentPort, workerData } from 'node:worker_threads';
import type {
  DiffRow,
  HistoryAnswer,
  HistoryQuestion,
  HistoryTicket,
} from '../../../core/ensemble/history/past-records.ts';
import { DiffTooLargeError } from '../../../core/ensemble/history/range-diff.ts';
import { invariant, unreachable } from '../../../core/kit/assert.ts';
import { CompactedError, EnsembleError, isError } from '../../../core/kit/errors.ts';
import { toZxid, type Zxid } from '../../../core/kit/zxid.ts';
import { marked, onlyMarked } from '../../kit/bus/own-messages.ts';
import { nodeFileSystem } from '../../kit/files/file-system.ts';
import { isStorageError, systemCodeOf } from '../../kit/files/storage-errors.ts';
import { HistoryReader } from '../storage/history-reader.ts';
import { historyOf } from '../storage/replica-place.ts';
import type { FromHistoryThread, HistoryThreadData, ToHistoryThread } from './history-service.ts';

const PAGE_ROWS = 1000;
const PAGE_BYTES = 256 << 10;

type HistoryJob = Omit<HistoryTicket, 'ticket'>;
type DiffQuestion = HistoryQuestion & { readonly type: 'diff' };

class HistoryAnswers {
  readonly #reader: HistoryReader;
  #lastDiff: { readonly key: string; readonly rows: readonly DiffRow[] } | null = null;

  constructor(reader: HistoryReader) {
    this.#reader = reader;
  }

  answer(asked: HistoryJob): HistoryAnswer {
    try {
      return this.#answer(asked);
    } catch (error) {
      return refusalOf(error);
    }
  }

  #answer({ question, end, present }: HistoryJob): HistoryAnswer {
    switch (question.type) {
      case 'zxid':
        return { type: 'zxid', zxid: this.#reader.zxidAt(question.time, end) };
      case 'znode':
        return this.#znode(question, end);
      case 'diff':
        return this.#diff(question, end);
      case 'blame':
        return this.#reader.blame(question.path, present, end);
      default:
        return unreachable(question);
    }
  }

  #znode({ zxid, path, part }: HistoryQuestion & { readonly type: 'znode' }, end: Zxid): HistoryAnswer {
    const tree = this.#reader.treeAt(zxid, end);
    const row = tree.find(path);
    if (row < 0) return { type: 'refused', code: 'NO_NODE', detail: null };
    // A copy: a view would transfer the whole memory page behind it to the other thread.
    const view = part === 'data' ? tree.data(row) : null;
    const data = view === null ? null : Uint8Array.from(view);
    const children = part === 'children' ? tree.childNames(row) : [];
    return { type: 'znode', stat: tree.stat(row), acl: tree.acl(row), data, children };
  }

  #diff({ from, to: asked, path, after }: DiffQuestion, end: Zxid): HistoryAnswer {
    const to = asked ?? end;
    const key = `${from} ${to} ${path}`;
    if (this.#lastDiff?.key !== key) {
      this.#lastDiff = null;
      this.#lastDiff = { key, rows: this.#reader.diff({ from, to, path }, end) };
    }
    const { rows } = this.#lastDiff;
    const start = after === null ? 0 : firstAfter(rows, after);
    let stop = start;
    for (let bytes = 0; stop < rows.length && stop - start < PAGE_ROWS && bytes < PAGE_BYTES; stop++) {
      bytes += rows[stop]?.change.path.length ?? 0;
    }
    const page = rows.slice(start, stop);
    return { type: 'diff', to, rows: page, after: page.at(-1)?.change.path ?? null, isLast: stop === rows.length };
  }
}

/** Index of the first row whose path comes after `path`. */
function firstAfter(rows: readonly DiffRow[], path: string): number {
  let low = 0;
  let high = rows.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((rows[middle]?.change.path ?? '') <= path) low = middle + 1;
    else high = middle;
  }
  return low;
}

function refusalOf(error: unknown): HistoryAnswer {
  if (error instanceof CompactedError) {
    return { type: 'compacted', oldestZxid: toZxid(error.oldestZxid), oldestTime: error.oldestTime };
  }
  if (error instanceof EnsembleError) return { type: 'refused', code: error.code, detail: error.detail };
  if (error instanceof DiffTooLargeError) return { type: 'refused', code: 'BAD_ARGUMENTS', detail: error.message };
  // The disk or a file is at fault. The message names the file for the operator.
  if (isStorageError(error) || systemCodeOf(error) !== 'UNKNOWN') {
    return { type: 'refused', code: 'SYSTEM_ERROR', detail: isError(error) ? error.message : null };
  }
  throw error;
}

const { place, tree } = workerData as HistoryThreadData;
const answers = new HistoryAnswers(new HistoryReader({ fileSystem: nodeFileSystem, place: historyOf(place), tree }));
const port = parentPort;
invariant(port !== null, 'this module runs in a worker thread');
const onQuestion = ({ ticket, ...asked }: ToHistoryThread): void =>
  port.postMessage(marked<FromHistoryThread>({ ticket, answer: answers.answer(asked) }));
port.on('message', onlyMarked(onQuestion));
