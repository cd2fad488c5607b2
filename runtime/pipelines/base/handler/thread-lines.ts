/**
 * Carries log lines from a pool thread to the main thread. Each line is posted before `log` returns, so it arrives even if its thread
 * then exits or hangs. No line is dropped: a thread that logs faster than the main thread writes waits for it.
 */

import type { MessagePort } from 'node:worker_threads';
import { LineLog, type WrittenLine } from '../../../../core/hooks/context-log.ts';
import type { PluginLog } from '../../../../core/hooks/steps.ts';
import { plainFields } from '../../../../core/kit/log-fields.ts';
import { writerOf } from '../../../events/shared/pipeline-log.ts';
import { activeSpan, inSpan, type SpanIds } from '../../../kit/active-span.ts';

/** At most twice as many lines wait in the port. */
const LINES_PER_RECEIPT = 1000;

export interface LineMessage {
  readonly type: 'line';
  readonly line: WrittenLine;
  /** A logger on the main thread takes a line's trace id from the active span. */
  readonly span: SpanIds | undefined;
  /** In shared memory. The main thread sets it to 1 when it gets to this line. */
  readonly receipt: Int32Array | undefined;
}

/** The log of a pool thread. */
export function logThrough(port: MessagePort): PluginLog {
  let count = 0;
  let lastReceipt: Int32Array | undefined;
  return new LineLog((written) => {
    count += 1;
    const line = { ...written, fields: written.fields && plainFields(written.fields) };
    const receipt = count % LINES_PER_RECEIPT === 0 ? new Int32Array(new SharedArrayBuffer(4)) : undefined;
    port.postMessage({ type: 'line', line, span: activeSpan(), receipt } satisfies LineMessage);
    if (receipt === undefined) return;
    if (lastReceipt !== undefined) Atomics.wait(lastReceipt, 0, 0);
    lastReceipt = receipt;
  });
}

/** Call it on the main thread. */
export function writeLine({ line, span, receipt }: LineMessage, log: PluginLog): void {
  if (receipt !== undefined) {
    Atomics.store(receipt, 0, 1);
    Atomics.notify(receipt, 0);
  }
  inSpan(span, () => writerOf(log)(line));
}
